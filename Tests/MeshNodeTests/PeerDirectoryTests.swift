import Identity
import MeshNode
import Primitives
import TestNetwork
import Testing

/// Tests the directory's decisions directly, without a node or a network.
@Suite struct PeerDirectoryTests {
    private let start = Instant.origin + .seconds(1)
    private let peer = SeededIdentity(1, at: .numbered(1))
    private let restarted = SeededIdentity(1, at: .numbered(1), sequence: 2)
    private var directory = PeerDirectory(random: SeededRandom(seed: 1), isClient: false)

    private func isSuspected(_ record: NodeRecord, at now: Instant) -> Bool {
        directory.isSuspected(record, heardAt: nil, for: .seconds(10), at: now)
    }

    @Test mutating func `the newest record of a peer wins`() {
        directory.learn(restarted.record)
        directory.learn(peer.record)
        #expect(directory.record(of: peer.id) == restarted.record)
    }

    @Test mutating func `losing the last peer restarts bootstrapping once`() {
        directory.addBootstrapPeer(peer.address, at: start)
        directory.sessionEstablished(with: peer.record)
        let due = directory.takeDueBootstrapPeers(at: start)
        #expect(due == [peer.address] && directory.nextDeadline > start + .minutes(10))
        let later = start + .minutes(1)
        directory.becameIsolated(at: later)
        #expect(directory.nextDeadline == later)
        _ = directory.takeDueBootstrapPeers(at: later)
        let retry = directory.nextDeadline
        directory.becameIsolated(at: later)
        #expect(directory.nextDeadline == retry)
    }

    @Test mutating func `backoff ends when the peer restarts or the network changes`() {
        directory.handshakeFailed(with: peer.record, at: start)
        #expect(directory.isBackingOff(from: peer.record, at: start))
        #expect(!directory.isBackingOff(from: restarted.record, at: start))
        directory.networkChanged(needsPeers: false, at: start)
        #expect(!directory.isBackingOff(from: peer.record, at: start))
    }

    @Test mutating func `a probed peer is suspected from its timeout until it replies`() {
        directory.probed(peer.record, at: start)
        directory.suspectSilentPeers(at: start)
        #expect(!isSuspected(peer.record, at: start))
        let later = start + .seconds(1)
        directory.suspectSilentPeers(at: later)
        #expect(isSuspected(peer.record, at: later))
        let wasSuspected = directory.heard(from: peer.id)
        #expect(wasSuspected && !isSuspected(peer.record, at: later))
    }

    @Test mutating func `holder probes are rate-limited`() {
        let model = Digest(.zero)
        let first = directory.probeHolders([peer.record], of: model, at: start)
        let end = directory.nextDeadline
        let probed = directory.takeProbedModel(at: end)
        let second = directory.probeHolders([peer.record], of: model, at: end)
        #expect(first == [peer.id] && probed == model && second.isEmpty)
    }
}
