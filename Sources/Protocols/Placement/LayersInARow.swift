internal import Primitives
internal import Wire

/// What one node can hold of a model: layers one behind the other, as far as its memory reaches.
struct LayerRoom: Sendable {
    var byteCount: UInt64
    var layerLimit = Int.max
}

extension WantedModel {
    /// Where the longest window ends that begins at `lower` and has room.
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

    /// Where each node's window begins when all are laid end to end, and the end of the last one.
    /// Nodes behind the model's end get that as their place.
    func places(of rooms: [LayerRoom]) -> [Int] {
        var places = [0]
        for room in rooms {
            let place = places[places.count - 1]
            places.append(end(ofWindowFrom: place, in: room))
        }
        return places
    }

    /// An order in which nodes cover the model, laid end to end, or the one that comes farthest.
    /// First layers are often small, and one node may have room for them beside its share of the
    /// others: so each is tried as the first one, the rest in the order given.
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

    /// What these nodes lend for the model, and what the layers weigh that have no room at any of
    /// them; 0 where the model fits.
    public func room(
        at neighbors: [Neighbor]
    ) -> (lentByteCount: UInt64, missingByteCount: UInt64) {
        // In the order of what they hold or get ready: where that is the whole model, it fits.
        let members = neighbors.map { neighbor in
            let layers = neighbor.plan(for: self).intended ?? LayerRange(layerCount, layerCount)
            let taken = layerByteCounts[layers.range].reduce(0, +)
            // States tell whole mebibytes: a node may lend a little more.
            let lent = max(taken, neighbor.byteCountLent(to: self))
            return (layers: layers, id: neighbor.id, room: LayerRoom(byteCount: lent))
        }.sorted { ($0.layers, $0.id) < ($1.layers, $1.id) }
        let reach = order(of: members.map(\.room)).reach
        return (
            members.reduce(0) { $0 + $1.room.byteCount }, layerByteCounts[reach...].reduce(0, +)
        )
    }
}

extension Neighbor {
    /// What this node lends for a model, as far as its state tells: its memory, less what other
    /// models take of it.
    public func byteCountLent(to model: WantedModel) -> UInt64 {
        let held = plan(for: model).ready.map { model.layerByteCounts[$0.range].reduce(0, +) } ?? 0
        // States tell whole mebibytes, rounded up.
        let told = ((held + 0xF_FFFF) >> 20) << 20
        let others = memoryUsedByteCount - min(memoryUsedByteCount, told)
        return memoryByteCount - min(memoryByteCount, others)
    }

    /// The room that this node has for a model. Its owner may allow fewer layers than its memory
    /// does: a window that could be longer says so.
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
