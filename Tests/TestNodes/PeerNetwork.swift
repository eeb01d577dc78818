public import MeshNode
import Pieces
package import Pipelines
public import Primitives
public import Simulation
package import Tasks
public import TestNetwork
package import Wire

/// Whole nodes on a virtual network, whose effects the simulator's `NodeDriver` performs.
open class PeerNetwork<Computer: Peer>: VirtualNetwork<PeerAddress, Computer>, NodeDriver {
    package var outbox = Outbox()
    /// Addresses from which and to which nothing comes through.
    package var cut: Set<PeerAddress> = []
    package var loadTime = Interval.zero
    /// How long a piece takes to reach the disk after its last chunk.
    package var pieceTime = Interval.zero
    /// How long a node takes for one layer and token, or nil if it computes nothing.
    package var layerTime: Interval? = .zero

    /// What layers make of rows here: each multiplies every byte and adds its own number.
    package static func run(_ layers: LayerRange, _ rows: [UInt8]) -> [UInt8] {
        layers.range.reduce(rows) { rows, layer in rows.map { $0 &* 3 &+ UInt8(layer) } }
    }

    /// Gives a node an input, performs its effects and sends its datagrams.
    package func act(
        _ peer: Computer, _ input: (inout MeshNode.Node, Instant, inout Outbox) -> Void
    ) {
        call(peer, input)
        performEffects(on: peer)
        didAct(peer)
        send(&outbox, from: peer)
    }

    /// Cuts a computer's power: nothing more is sent, and nobody is told.
    package func stop(_ peer: Computer) {
        peer.isUp = false
        peer.stopCount += 1
        peer.caches = []
        peer.driver.stop()
    }

    /// Replaces a computer's node with a new one, which reads what the earlier one has saved.
    ///
    /// - Parameter configure: Adds the models that the node's configuration lists.
    package func start(
        _ peer: Computer, as node: consuming MeshNode.Node,
        configure: (inout MeshNode.Node, Instant, inout Outbox) -> Void = { _, _, _ in }
    ) {
        stop(peer)
        peer.node = node
        peer.isUp = true
        let saved = peer.driver.saved
        let store = peer.driver.store
        act(peer) { node, now, outbox in
            for policy in saved.policies { node.publish(policy, at: now, into: &outbox) }
            configure(&node, now, &outbox)
            if let models = saved.models {
                node.restore(
                    models, stored: { store.find(.digest($0))?.manifest }, at: now, into: &outbox)
            }
            if let table = saved.inventories { node.restore(table, at: now) }
            node.meet(saved.seeds, at: now, into: &outbox)
        }
    }

    open override func receive(_ packet: Packet, at peer: Computer) {
        guard !cut.contains(packet.from), !cut.contains(packet.to) else { return }
        act(peer) { $0.receive(packet.bytes.span, from: packet.from, at: $1, into: &$2) }
    }

    open override func fire(_ peer: Computer) { act(peer) { $0.fire(at: $1, into: &$2) } }

    /// Is called after each input, once its effects have been performed.
    open func didAct(_ peer: Computer) {}

    /// Runs some work of a computer after a time, unless its node has stopped by then.
    private func after(_ time: Interval, on peer: Computer, _ work: @escaping () -> Void) {
        guard time > .zero else { return work() }
        schedule(after: time) { [unowned self, stopCount = peer.stopCount] in
            guard peer.stopCount == stopCount else { return }
            work()
            act(peer) { _, _, _ in }
        }
    }

    // MARK: NodeDriver

    package func state(of peer: Computer) -> DriverState { peer.driver }

    package func call(
        _ peer: Computer, _ input: (inout MeshNode.Node, Instant, inout Outbox) -> Void
    ) {
        input(&peer.node, now + peer.clockLead, &outbox)
    }

    open func observe(_ effect: NodeEffect, on peer: Computer) {
        peer.record(effect, at: now + peer.clockLead)
    }

    open func report(violation: String, on peer: Computer) {
        preconditionFailure("the node at \(peer.address): \(violation)")
    }

    package func start(_ load: DriverState.Load, on peer: Computer) {
        after(loadTime, on: peer) { [unowned self] in
            finish(load, layerMicroseconds: peer.canLoad ? 100 : nil, on: peer)
        }
    }

    package func complete(_ piece: PieceEntry, index: Int, of model: Digest, on peer: Computer) {
        after(pieceTime, on: peer) { [unowned self] in
            let isWhole = peer.driver.store.finish(piece)
            call(peer) {
                $0.pieceStored(model: model, pieceIndex: index, isWhole: isWhole, at: $1, into: &$2)
            }
        }
    }

    package func start(_ work: TaskWork, on peer: Computer) {
        preconditionFailure("only the simulator's nodes have slots for tasks")
    }

    package func start(_ work: StageWork, on peer: Computer) {
        switch work {
        case .openCache(let offer): openCache(offer, on: peer)
        case .compute(let offer, let step): compute(step, offer, on: peer)
        // These layers have no state, so a KV cache consists of its length.
        case .exportCache(let id, let from, let end):
            let bytes = Array(String(end).utf8)
            finish(.cacheExported(id, from: from, upTo: end, bytes: bytes), on: peer)
        case .importCache(let id, _, let bytes):
            let position = Int(String(decoding: bytes, as: UTF8.self))
            finish(.cacheImported(id, position: position), on: peer)
        case .tagRows, .generate, .halt: break
        case .closeCache(let id): peer.caches.remove(id)
        }
    }

    private func openCache(_ offer: StageOffer, on peer: Computer) {
        guard !peer.ignoresOffers else { return }
        var refusal: RefusalReason?
        if peer.driver.loaded[offer.model]?.layers.contains(offer.layers) != true {
            refusal = .layersNotHeld
        } else if peer.caches.count >= peer.cacheCountMaximum {
            refusal = .memory
        } else {
            peer.caches.insert(offer.request)
            peer.openedCacheCount += 1
        }
        finish(.cacheOpened(offer.request, refusal: refusal, hasCachedRows: false), on: peer)
    }

    private func compute(_ step: Step, _ offer: StageOffer, on peer: Computer) {
        guard let layerTime else { return }
        let rows = step.rows.suffix(4 * offer.hiddenSize * step.outputCount)
        var output = Self.run(offer.layers, Array(rows))
        if step.index == peer.falseStepIndex { output[0] ^= 1 }
        peer.busyUntil = max(now, peer.busyUntil) + layerTime * (offer.layers.count * step.rowCount)
        after(peer.busyUntil.since(now) + peer.computeTime, on: peer) { [unowned self, output] in
            finish(.computed(step, output: output, microseconds: 10), on: peer)
        }
    }

    private func finish(_ result: StageResult, on peer: Computer) {
        call(peer) { $0.finish(result, at: $1, into: &$2) }
    }
}
