internal import Identity
internal import Primitives

/// The sorted IDs of a large simulated DHT. A node's index among them is called its place.
struct IDSpace: RandomAccessCollection {
    private let ids: [(id: NodeID, keySeed: UInt64)]

    init(count: Int, seed: UInt64) {
        ids = (0..<UInt64(count)).map { number in
            let keySeed = seed << 32 | number
            return (id: NodeKeys.seeded(keySeed, suite: .simulated).id, keySeed: keySeed)
        }.sorted { $0.id < $1.id }
    }

    var startIndex: Int { 0 }
    var endIndex: Int { ids.count }
    subscript(place: Int) -> (id: NodeID, keySeed: UInt64) { ids[place] }

    /// Binary-searches for the first ID that satisfies a predicate. All later IDs must too.
    func firstPlace(where holds: (NodeID) -> Bool) -> Int {
        var (low, high) = (0, ids.count)
        while low < high {
            let middle = (low + high) / 2
            if holds(ids[middle].id) { high = middle } else { low = middle + 1 }
        }
        return low
    }

    /// The places of some random nodes for each bucket of a node's routing table.
    func routingTable(of place: Int, perBucket: Int, _ random: inout SeededRandom) -> [Int] {
        var all: [Int] = []
        // `near` is the range of nodes that share an ID prefix with this node. The half that
        // differs in the next bit forms one bucket.
        var near = ids.indices
        for bit in (0..<UInt64(64)).reversed() where near.count > 1 {
            let border = (ids[place].id.raw.first >> bit | 1) << bit
            let middle = firstPlace { $0.raw.first >= border }
            let (lower, upper) = (near.lowerBound..<middle, middle..<near.upperBound)
            let bucket = place < middle ? upper : lower
            near = place < middle ? lower : upper
            var chosen: [Int] = []
            while chosen.count < Swift.min(bucket.count, perBucket) {
                let other = bucket.lowerBound + random.below(bucket.count)
                if !chosen.contains(other) { chosen.append(other) }
            }
            all += chosen
        }
        return all
    }
}
