import Identity
import MeshNode
import Pipelines
import Primitives
import TestNetwork
import Testing
import Trust

/// Tests the verifier's decisions directly, without a node or a network.
@Suite struct VerifierTests {
    /// A check of a one-step request. Replica `n` is request `n` and runs on peer `n` alone.
    private struct Check {
        let own = SeededIdentity(99, at: .numbered(99))
        let peers = (0..<3).map { SeededIdentity(UInt64($0), at: .numbered($0)) }
        var verifier: Verifier

        init(_ mode: TrustSettings.Check) {
            var settings = TrustSettings()
            settings.check = mode
            verifier = Verifier(own: own.id, settings: settings, entropy: .zero)
            let request = RoutedRequest(
                id(0), model: Digest(.zero), layerCount: 2, hiddenSize: 1, positionLimit: 8,
                patience: .seconds(5), at: .origin)
            _ = verifier.beginCheck(
                of: request, strangers: [Party(peers[0].id)], replica: id(1), at: .origin)
            _ = verifier.add(step(0, of: 0), mayBeCached: false, to: id(0))
            for replica in 0...1 { verifier.sent(stepCount: 1, on: id(replica)) }
        }

        func id(_ replica: Int) -> RequestID { RequestID(entry: own.id, number: UInt64(replica)) }

        func step(_ value: UInt8, of replica: Int) -> Step {
            Step(
                request: id(replica), index: 0, position: 0, rowCount: 1, resultCount: 1,
                rows: [value, 0, 0, 0])
        }

        func chain(_ replica: Int) -> [StageAssignment] {
            [StageAssignment(record: peers[replica].record, layers: LayerRange(0, 2))]
        }

        mutating func send(_ update: RequestUpdate, from replica: Int) -> [VerifierEvent] {
            let chains = peers.indices.map(chain)
            return verifier.handle(
                update, of: id(replica), strangers: [Party(peers[replica].id)],
                chain: { chains[Int($0.number)] }, at: .origin)
        }

        mutating func finish(_ replica: Int, with value: UInt8) -> [VerifierEvent] {
            send(.stepDone(step(value, of: replica)), from: replica)
        }
    }

    private func reports(_ events: [VerifierEvent]) -> [RequestUpdate] {
        events.compactMap { if case .report(_, let update) = $0 { update } else { nil } }
    }

    @Test func `a result is reported only when two replicas agree`() {
        var check = Check(.twice)
        let (first, second) = (check.finish(1, with: 7), check.finish(0, with: 7))
        #expect(reports(first).isEmpty)
        #expect(reports(second) == [.stepDone(check.step(7, of: 0))])
    }

    @Test func `a third replica breaks a tie and the outvoted peer is convicted`() {
        var check = Check(.twice)
        let (id, third) = (check.id(0), check.id(2))
        let tie = check.finish(0, with: 6) + check.finish(1, with: 7)
        #expect(reports(tie).isEmpty)
        #expect(tie.contains { if case .openReplica = $0 { true } else { false } })
        _ = check.verifier.addReplica(third, to: id, at: .origin)
        let events = check.finish(2, with: 7)
        #expect(reports(events) == [.stepDone(check.step(7, of: 0)), .repaired(check.chain(1))])
        let liar = check.peers[0].id
        #expect(check.verifier.outcome(of: id) == .confirmed(wrongChainCount: 1, doubted: [liar]))
        #expect(events.contains { if case .convict(liar, nil) = $0 { true } else { false } })
        // Without any attestation, fault attribution ends at its deadline.
        #expect(check.verifier.isAttributingFaults)
        _ = check.verifier.fire(at: .origin + TrustSettings.witnessTimeout)
        #expect(!check.verifier.isAttributingFaults)
    }

    @Test func `a spot check is dropped rather than delay the response`() {
        var check = Check(.spot)
        _ = check.finish(0, with: 7)
        let events = check.send(.waiting(missing: [LayerRange(0, 2)]), from: 1)
        #expect(reports(events) == [.stepDone(check.step(7, of: 0))])
        #expect(check.verifier.outcome(of: check.id(0)) == .noWitness)
    }

    @Test func `a required check fails when it loses a replica`() {
        var check = Check(.twice)
        let events = check.send(.failed(.layersMissing([])), from: 1)
        #expect(reports(events) == [.failed(.unconfirmed)])
    }
}
