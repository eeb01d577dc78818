public import Primitives
internal import Wire

/// One node's capacity for a contiguous range of a model's layers.
struct LayerRoom: Sendable {
    var byteCount: UInt64
    var layerLimit = Int.max
}

extension WantedModel {
    /// The exclusive end of the longest range of layers that starts at `lower` and fits a node's
    /// memory and layer limit.
    func end(ofWindowFrom lower: Int, in room: LayerRoom) -> Int {
        var (upper, used) = (lower, UInt64(0))
        while upper < layerCount, upper - lower < room.layerLimit,
            used + layerByteCounts[upper] <= room.byteCount
        {
            used += layerByteCounts[upper]
            upper += 1
        }
        return upper
    }

    /// Packs a model's layers onto nodes end to end, and returns each node's first layer, followed
    /// by the end of the last node's range. Nodes that are not needed start at the end of the
    /// model.
    func places(of rooms: [LayerRoom]) -> [Int] {
        var places = [0]
        for room in rooms {
            let place = places[places.count - 1]
            places.append(end(ofWindowFrom: place, in: room))
        }
        return places
    }

    /// An order in which to pack a model's layers onto nodes so that all fit, or else the order
    /// that fits the most. The first layers are often small and may fit alongside one node's share
    /// of the rest, so each node is tried in first place, with the others in the given order.
    func order(of rooms: [LayerRoom]) -> (order: [Int], reach: Int) {
        var order = Array(rooms.indices)
        var reach = places(of: rooms).last ?? 0
        guard reach < layerCount, layerByteCounts.contains(where: { $0 != layerByteCounts[0] })
        else { return (order, reach) }
        for first in rooms.indices.dropFirst().prefix(Limits.packingTryCount) {
            let other = [first] + rooms.indices.filter { $0 != first }
            let place = places(of: other.map { rooms[$0] }).last ?? 0
            if place > reach { (order, reach) = (other, place) }
            if reach == layerCount { break }
        }
        return (order, reach)
    }

    /// The memory that these nodes lend to the model, and the size of the layers that do not fit on
    /// them, which is 0 if the whole model fits.
    ///
    /// - Parameter besideOthers: Whether to exclude the memory that other models use now.
    public func room(
        at neighbors: [Neighbor], besideOthers: Bool = false
    ) -> (lentByteCount: UInt64, missingByteCount: UInt64) {
        // Sort by intended layers, so that a model that is already fully placed is found to fit.
        let members = neighbors.map { neighbor in
            let layers = neighbor.plan(for: self).intended ?? LayerRange(layerCount, layerCount)
            let taken = layerByteCounts[layers.range].reduce(0, +)
            // States report whole mebibytes, so a node may lend slightly more than it says.
            let lent = max(
                taken, besideOthers ? neighbor.byteCountLent(to: self) : neighbor.memoryByteCount)
            return (layers: layers, id: neighbor.id, room: LayerRoom(byteCount: lent))
        }.sorted { ($0.layers, $0.id) < ($1.layers, $1.id) }
        let reach = order(of: members.map(\.room)).reach
        return (
            members.reduce(0) { $0 + $1.room.byteCount }, layerByteCounts[reach...].reduce(0, +)
        )
    }
}

extension Neighbor {
    /// Whether a neighbor helps to host a model, rather than only having it on disk. It then holds
    /// layers of the model or announces a plan for it, which may be empty.
    public func serves(_ model: Digest) -> Bool {
        holdings.contains { $0.model == model && !$0.layers.isEmpty }
            || pending.contains { $0.model == model }
    }

    /// A neighbor's capacity for a model's layers if it unloaded all other models.
    func roomAlone(for model: WantedModel) -> LayerRoom {
        // While a neighbor is loading, its unused memory does not indicate a layer limit.
        guard plan(for: model).intended != nil, pending.allSatisfy(\.layers.isEmpty) else {
            return LayerRoom(byteCount: memoryByteCount)
        }
        var room = room(for: model)
        room.byteCount = max(room.byteCount, memoryByteCount)
        return room
    }

    /// The memory that a neighbor has available for one model, according to its gossiped state: the
    /// total that it offers, minus what other models use.
    public func byteCountLent(to model: WantedModel) -> UInt64 {
        let held = plan(for: model).ready.map { model.layerByteCounts[$0.range].reduce(0, +) } ?? 0
        // States report whole mebibytes, rounded up.
        let told = ((held + 0xF_FFFF) >> 20) << 20
        let others = memoryUsedByteCount - min(memoryUsedByteCount, told)
        return memoryByteCount - min(memoryByteCount, others)
    }

    /// A neighbor's capacity for a model's layers, inferred from its gossiped state. If it holds
    /// fewer layers than its memory allows, its owner is assumed to have limited their number.
    func room(for model: WantedModel) -> LayerRoom {
        guard let window = plan(for: model).intended else {
            return LayerRoom(byteCount: 0, layerLimit: 0)
        }
        let room = byteCountLent(to: model)
        let taken = model.layerByteCounts[window.range].reduce(0, +)
        let next = [window.lower - 1, window.upper].filter(model.layerByteCounts.indices.contains)
            .map { model.layerByteCounts[$0] }.min()
        let couldGrow = next.map { taken + $0 <= room } ?? false
        return LayerRoom(
            byteCount: max(room, taken),
            layerLimit: couldGrow || room < taken ? window.count : .max)
    }
}
