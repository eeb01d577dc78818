import Circle
import Identity
import MeshNode
import MeshSession
import Placement
import Platform
import Primitives
import Runtime
import Store
import Transformers
import Wire

/// The memory that a household's computers, or a single one, have last stated for any model.
struct HouseholdRoom: Sendable {
    /// The digest for which computers are asked. It is no model's, so no layout is disturbed.
    static let anyModel = Digest(.zero)

    private let computers: [LayoutComputer]
    private let fleet: FleetSnapshot

    /// It is empty for a client that prefers to compute by itself.
    init(_ node: borrowing Node, _ fleet: FleetSnapshot, _ settings: ClientSettings) {
        let (localNode, now) = (settings.findNode()?.id, SystemClock.now())
        computers =
            node.settings.runsOwnLayers && !node.settings.usesLocalNode
            ? [] : node.layoutComputers(for: Self.anyModel, localNode: localNode, at: now)
        self.fleet = fleet
    }

    /// The longest context that a request can have. Nil in any other mesh, and for a model that
    /// does not fit.
    func positionCount(_ manifest: ModelManifest, format: CacheFormat) -> Int? {
        let sizes = manifest.layerPieces.map(\.byteCount)
        guard !computers.isEmpty, let shape = try? ModelShape(decoding: manifest.shape),
            sizes.count == shape.layerCount
        else { return nil }
        let offers = computers.map { offer(of: $0, for: manifest.digest, layerByteCounts: sizes) }
        // A small model gets no layout, so one computer has to hold the whole cache.
        let groups = sizes.reduce(0, +) < Layout.leastByteCount ? offers.map { [$0] } : [offers]
        let counts = groups.map { group in
            LayoutPlanner(group) {
                shape.needs(ofLayers: sizes, positionCount: $0, format: format) ?? []
            }.positionCountMaximum
        }
        return counts.max().flatMap { $0 > 0 ? min($0, shape.contextLength) : nil }
    }

    /// A computer's answer counts the model's own layers as another model's, which this undoes.
    private func offer(of answer: LayoutComputer, for model: Digest, layerByteCounts: [UInt64])
        -> LayoutComputer
    {
        let state = fleet.members.first { $0.inventory.node == answer.id }?.state
        let loaded = state?.holding(of: model)?.layers.range.clamped(to: layerByteCounts.indices)
        let own = loaded.map { layerByteCounts[$0].reduce(0, +) } ?? 0
        let pinned = fleet.pinned.contains(model) && answer.capacity.memoryByteCount > 0 ? own : 0
        var computer = answer
        computer.capacity.freeByteCount = answer.capacity.freeByteCount.plus(own)
        computer.capacity.memoryByteCount = answer.capacity.memoryByteCount.plus(pinned)
        computer.capacity.usableByteCount = answer.capacity.usableByteCount.plus(pinned)
        return computer
    }
}

extension UInt64 {
    /// The sum, or the largest value if it would overflow.
    fileprivate func plus(_ other: UInt64) -> UInt64 { self + Swift.min(other, .max - self) }
}
