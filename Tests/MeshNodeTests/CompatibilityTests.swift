import Identity
import MeshNode
import Pieces
import Pipelines
import Primitives
import TestNetwork
import Testing
import Wire

/// Only nodes that compute a request's bits are chosen for it.
struct CompatibilityTests {
    private let network = NodeNetwork()

    /// Why a request can't run if its only holder has this record; nil if the holder is chosen.
    private func obstacle(flags: RecordFlags, scheme: UInt8, _ precision: Precision) throws
        -> RequestEnd?
    {
        let entry = network.add(1)
        let pieces = [PieceStatus](repeating: .complete, count: NodeNetwork.layerCount + 1)
        network.with(entry) {
            $0.addModel(network.model, pieces: pieces, isServed: false, at: network.now, into: &$1)
        }
        let keys = NodeKeys.seeded(77, suite: .simulated)
        let address = PeerAddress(10, 0, 0, 77, port: 4_000)
        var body = Array(
            NodeRecord(keys: keys, sequence: 1, addresses: [address], flags: flags).encoded
                .dropLast(64))
        body[2] = scheme
        let record = try NodeRecord(decoding: body + keys.sign(body).bytes)
        var state = NodeState(id: keys.id, sequence: 1)
        state.holdings = [
            Holding(model: network.digest, layers: LayerRange(0, 4), layerCount: 4, hasEnds: true)
        ]
        var message = ByteWriter()
        message.write([MessageKind.states.rawValue, 0, 1, 0, 0])
        SignedState(state, record: record, keys: keys).write(into: &message)
        let id = network.with(entry) {
            $0.receive(message: message.bytes, from: keys.id, at: network.now, into: &$1)
            return $0.openRequest(
                model: network.digest, positionLimit: 16, load: RequestLoad(precision: precision),
                patience: .seconds(1), at: network.now, into: &$1)
        }
        network.run(for: .seconds(2))
        return entry.failed[id].flatMap { if case .holdersIncompatible = $0 { $0 } else { nil } }
    }

    @Test(arguments: ActivationFormat.allCases, [true, false])
    func `a node of an earlier release serves f32 only`(format: ActivationFormat, isNew: Bool)
        throws
    {
        let precision = Precision(activations: format)
        let end = try obstacle(flags: isNew ? [.linkAware] : [], scheme: 1, precision)
        let isAble = isNew || format == .f32
        #expect(end == (isAble ? nil : .holdersIncompatible([LayerRange(0, 4)], precision)))
    }

    @Test func `a node of another scheme serves nothing`() throws {
        let end = try obstacle(flags: [.linkAware], scheme: 2, .full)
        #expect(end == .holdersIncompatible([LayerRange(0, 4)], .full))
    }

    @Test func `a node that does not announce it serves no q8 cache`() throws {
        let end = try obstacle(flags: [.linkAware], scheme: 1, Precision(cache: .q8))
        #expect(end == .holdersIncompatible([LayerRange(0, 4)], Precision(cache: .q8)))
    }
}
