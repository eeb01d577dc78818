internal import Identity
internal import Primitives

/// Kademlia's k-buckets (Maymounkov and Mazieres 2002, section 2.4). As in libtorrent, the two
/// farthest buckets are larger, so that the first hop of a lookup gets closer to its target.
struct RoutingTable: Sendable {
    let own: NodeID
    private(set) var buckets = OrderedTable<Int, Bucket>()
    private(set) var count = 0

    init(own: NodeID) { self.own = own }

    /// The outcome of adding a node to the Kademlia routing table. A `waiting` node found its
    /// bucket full.
    enum Admission: Sendable { case added, known, waiting, refused }

    /// Adds a connected peer to the Kademlia routing table. A full bucket keeps its entries, except
    /// to spread them evenly over its ID range: the first node in an empty subrange replaces one in
    /// the most crowded subrange.
    mutating func admit(_ entry: TableEntry) -> Admission {
        precondition(entry.id != own && !entry.record.isTransient)
        let logDistance = own.logDistance(to: entry.id)
        // Remove the bucket from the table so that it can be mutated without a copy.
        var bucket = buckets.remove(logDistance) ?? Bucket()
        defer { buckets[logDistance] = bucket }
        if let index = bucket.entries.firstIndex(where: { $0.id == entry.id }) {
            bucket.entries[index].meet(entry)
            return .known
        }
        bucket.replacements.removeAll { $0.id == entry.id }
        guard hasRoom(for: entry.address, in: bucket, at: logDistance) else { return .refused }
        if bucket.entries.count < Bucket.capacity(at: logDistance) {
            bucket.entries.append(entry)
            count += 1
            return .added
        }
        if let index = crowded(in: bucket, at: logDistance, for: entry.id) {
            keep(bucket.entries[index], in: &bucket)
            bucket.entries[index] = entry
            return .added
        }
        keep(entry, in: &bucket)
        return .waiting
    }

    private func keep(_ entry: TableEntry, in bucket: inout Bucket) {
        guard bucket.replacements.count < Limits.bucketReplacementCount else { return }
        bucket.replacements.append(entry)
    }

    /// Whether the routing table may take another node from an address's /24 or /48. Loopback and
    /// private addresses are exempt, because home networks and tests run many nodes there.
    private func hasRoom(
        for address: PeerAddress, in bucket: Bucket, at logDistance: Int
    ) -> Bool {
        guard !address.isPrivate else { return true }
        let prefix = address.prefix
        let near = bucket.entries.count { $0.address.prefix == prefix }
        guard near < Limits.bucketPrefixEntryCount else { return false }
        var total = near
        for (other, bucket) in zip(buckets.keys, buckets.values) where other != logDistance {
            total += bucket.entries.count { $0.address.prefix == prefix }
        }
        return total < Limits.tablePrefixEntryCount
    }

    /// The entry to evict from a full Kademlia bucket for a new node in an unoccupied subrange of
    /// the bucket's IDs: the one with the longest round trip in the most crowded subrange.
    private func crowded(in bucket: Bucket, at logDistance: Int, for id: NodeID) -> Int? {
        let capacity = Bucket.capacity(at: logDistance)
        var counts = Array(repeating: 0, count: capacity)
        let slots = bucket.entries.map { slot(of: $0.id, at: logDistance, capacity: capacity) }
        for slot in slots { counts[slot] += 1 }
        guard counts[slot(of: id, at: logDistance, capacity: capacity)] == 0 else { return nil }
        let most = counts.max() ?? 0
        return bucket.entries.indices.filter { counts[slots[$0]] == most }
            .max { bucket.entries[$0].cost < bucket.entries[$1].cost }
    }

    /// The subrange of its Kademlia bucket that a node ID falls in, given by the bits of its XOR
    /// distance after the leading one.
    private func slot(of id: NodeID, at logDistance: Int, capacity: Int) -> Int {
        let distance = own.distance(to: id)
        let bitCount = capacity.trailingZeroBitCount
        var slot = 0
        for offset in 0..<bitCount {
            let bit = logDistance - 2 - offset
            slot = slot << 1 | (bit >= 0 && distance.bit(bit) ? 1 : 0)
        }
        return slot
    }

    func entry(of id: NodeID) -> TableEntry? {
        buckets[own.logDistance(to: id)]?.entries.first { $0.id == id }
    }

    mutating func update(_ id: NodeID, _ change: (inout TableEntry) -> Void) {
        buckets.update(own.logDistance(to: id)) { bucket in
            if let index = bucket.entries.firstIndex(where: { $0.id == id }) {
                change(&bucket.entries[index])
            }
        }
    }

    /// Records that a node in the routing table did not answer a request, and returns true if it
    /// was dropped as a result. Its replacement is chosen at random, so that a flood of new nodes
    /// cannot control the choice.
    mutating func miss(_ id: NodeID, random: inout SeededRandom) -> Bool {
        let logDistance = own.logDistance(to: id)
        guard var bucket = buckets[logDistance] else { return false }
        bucket.replacements.removeAll { $0.id == id }
        guard let index = bucket.entries.firstIndex(where: { $0.id == id }) else {
            buckets[logDistance] = bucket
            return false
        }
        bucket.entries[index].score /= 3
        guard bucket.entries[index].score == 0 else {
            buckets[logDistance] = bucket
            return false
        }
        bucket.entries.remove(at: index)
        count -= 1
        buckets[logDistance] = bucket
        let fitting = bucket.replacements.indices.filter {
            hasRoom(for: bucket.replacements[$0].address, in: bucket, at: logDistance)
        }
        if !fitting.isEmpty {
            let chosen = fitting[random.below(fitting.count)]
            bucket.entries.append(bucket.replacements.remove(at: chosen))
            count += 1
        }
        let isEmpty = bucket.entries.isEmpty && bucket.replacements.isEmpty
        buckets[logDistance] = isEmpty ? nil : bucket
        return true
    }

    /// All nodes in the Kademlia routing table, closest bucket first.
    var entries: [TableEntry] { buckets.values.flatMap(\.entries) }

    /// Up to `count` routing table entries closest to `target` in XOR distance, closest first.
    func closest(to target: NodeID, count: Int) -> [TableEntry] {
        var places: [(distance: Bytes32, bucket: Int, entry: Int)] = []
        places.reserveCapacity(self.count)
        for bucket in buckets.values.indices {
            for entry in buckets.values[bucket].entries.indices {
                let id = buckets.values[bucket].entries[entry].record.id
                places.append((id.distance(to: target), bucket, entry))
            }
        }
        places.sort { $0.distance < $1.distance }
        return places.prefix(count).map { buckets.values[$0.bucket].entries[$0.entry] }
    }

    /// Up to `count` node records from the routing table's buckets at the requested log-distances,
    /// in that order, for a DHT reply. A bucket that does not fit is sampled at random.
    func records(
        at distances: [Int], except asker: NodeID, count: Int, random: inout SeededRandom
    ) -> [NodeRecord] {
        var records: [NodeRecord] = []
        for distance in distances {
            guard let bucket = buckets[distance] else { continue }
            var some = bucket.entries.filter { $0.id != asker && $0.isToldToOthers }
                .map(\.record)
            if some.count > count - records.count { some.shuffle(using: &random) }
            records += some.prefix(count - records.count)
        }
        return records
    }

    /// The routing table's node that has been silent the longest, if it was last heard from before
    /// `moment`.
    func leastRecentlyHeard(before moment: Instant) -> NodeID? {
        var oldest: TableEntry?
        for bucket in buckets.values {
            for entry in bucket.entries where entry.lastHeard < moment {
                if oldest.map({ entry.lastHeard < $0.lastHeard }) ?? true { oldest = entry }
            }
        }
        return oldest?.id
    }
}

/// A node in the routing table. This node has had an authenticated session with it.
struct TableEntry: Sendable {
    /// The signed record that a routing table node itself sent. Only this version is shared in DHT
    /// replies.
    var record: NodeRecord
    /// A newer record of a routing table node that came from a third party. It is used for
    /// connecting, but not yet shared in DHT replies.
    var newerRecord: NodeRecord?
    /// The address of the session with a routing table node, which counts toward the table's limits
    /// per /24 or /48.
    var address: PeerAddress
    var lastHeard: Instant
    /// A routing table node's reliability: a capped count of its replies. An unanswered request
    /// divides it by three, and at zero the node is dropped (go-ethereum's rule). A new entry
    /// survives one such request.
    var score = 3
    var roundTrip: Interval?

    static let scoreMaximum = 26

    var id: NodeID { record.id }
    var freshest: NodeRecord { newerRecord ?? record }

    /// Whether a routing table node's record is shared in DHT replies. Signed records cannot be
    /// corrected, so a node met on the internet must list either home relays or an address in the
    /// network where it was met.
    var isToldToOthers: Bool {
        address.isPrivate || record.addresses.contains { $0.prefix == address.prefix }
            || record.reach?.anchors.isEmpty == false
    }
}

extension TableEntry {
    /// The round-trip time to a routing table node in nanoseconds, used to choose which node to
    /// evict. An unmeasured node counts as the slowest.
    fileprivate var cost: UInt64 { roundTrip?.nanoseconds ?? .max }

    /// Updates a routing table entry from a new session with its node. The record that the node
    /// itself sent takes precedence over second-hand ones.
    fileprivate mutating func meet(_ entry: TableEntry) {
        record = entry.record
        if let newer = newerRecord, newer.sequence <= record.sequence { newerRecord = nil }
        address = entry.address
        lastHeard = entry.lastHeard
        roundTrip = entry.roundTrip ?? roundTrip
        score = max(score, 3)
    }
}

/// A Kademlia bucket: the routing table's nodes at one log-distance, and their replacement cache.
struct Bucket: Sendable {
    var entries: [TableEntry] = []
    var replacements: [TableEntry] = []

    static func capacity(at logDistance: Int) -> Int {
        let fromTop = 256 - logDistance
        return fromTop < Limits.farBucketEntryCounts.count
            ? Limits.farBucketEntryCounts[fromTop] : Limits.bucketEntryCount
    }
}

/// Routing table maintenance: liveness checks, self-lookups and bucket refreshes.
extension KademliaCore {
    /// Adds a connected peer to the Kademlia routing table, either for the first time or after it
    /// was dropped as unresponsive.
    mutating func admit(_ peer: KademliaPeer, at now: Instant) {
        guard !peer.record.addresses.isEmpty else {
            counters.recordsUnreachable += 1
            return
        }
        let entry = TableEntry(
            record: peer.record, address: peer.address, lastHeard: now,
            roundTrip: peer.smoothedRoundTrip)
        switch table.admit(entry) {
        case .added:
            counters.entriesAdmitted += 1
            joinNow(at: now)
        case .refused: counters.entriesRefused += 1
        case .known, .waiting: break
        }
    }

    mutating func countMiss(_ id: NodeID) {
        if table.miss(id, random: &random) { counters.entriesDropped += 1 }
    }

    /// Checks the liveness of the routing table's node that has been silent the longest. Checks run
    /// on their own timer, because new nodes could empty the table if they triggered them. The
    /// interval grows while nodes keep answering.
    mutating func checkOldest(at now: Instant, into outgoing: inout MessageQueue) {
        nextCheckAt = now + random.jittered(checkGap)
        let quiet = now - settings.quietInterval
        guard let id = table.leastRecentlyHeard(before: quiet) else { return }
        // No two nodes are that close, so the reply is short.
        let distances = [1]
        let number = beginRequest(id, .check(distances: distances), at: now)
        outgoing.send(FindNodes(request: number, distances: distances).encoded, to: id)
    }

    /// Schedules an immediate DHT lookup of this node's own ID if the routing table has at most one
    /// node.
    mutating func joinNow(at now: Instant) {
        guard table.count <= 1, !isSelfLookupRunning else { return }
        nextSelfLookupAt = now
        selfLookupGap = settings.joinLookupInterval
    }

    mutating func finishSelfLookup(at now: Instant) {
        isSelfLookupRunning = false
        nextSelfLookupAt = now + random.jittered(selfLookupGap)
        let next = selfLookupGap * 4
        selfLookupGap = next > settings.joinTime ? settings.selfLookupInterval : next
        if table.count == 0 {
            selfLookupGap = min(selfLookupGap, settings.emptyLookupInterval)
        } else if nextRefreshAt == .never, !own.isTransient {
            nextRefreshAt = now
        }
    }

    /// Refreshes one Kademlia bucket by looking up a random ID in it, rotating through the buckets
    /// from the farthest. The first round is part of joining: it only fills sparse buckets, and
    /// contacts as few new peers as possible.
    mutating func refresh(at now: Instant, into outgoing: inout MessageQueue) {
        let nearest = table.buckets.keys.first ?? 256
        let isJoining = isFirstRefreshRound
        if isJoining { refreshDistance = firstBareBucket(from: refreshDistance, downTo: nearest) }
        let distance = refreshDistance
        refreshDistance -= 1
        if refreshDistance <= nearest || counters.strangersAsked >= Limits.joinStrangerCount {
            refreshDistance = 256
            isFirstRefreshRound = false
        }
        nextRefreshAt =
            isFirstRefreshRound
            ? now + settings.softTimeoutMinimum : now + random.jittered(settings.refreshInterval)
        guard distance > nearest || !isJoining else { return }
        let target = randomID(atLogDistance: distance)
        _ = startLookup(
            target, .refresh(isQuick: isJoining), urgent: false, at: now, into: &outgoing)
    }

    private func firstBareBucket(from distance: Int, downTo nearest: Int) -> Int {
        var distance = distance
        while distance > nearest,
            table.buckets[distance]?.entries.count ?? 0 >= Limits.bareBucketEntryCount
        { distance -= 1 }
        return distance
    }

    private mutating func randomID(atLogDistance logDistance: Int) -> NodeID {
        var bits = Bytes32(random: &random)
        for index in stride(from: 255, through: logDistance - 1, by: -1) {
            bits.set(index, to: index == logDistance - 1)
        }
        return NodeID(own.id.raw ^ bits)
    }

    mutating func serve(
        _ message: FindNodes, to id: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard isAllowed(id, at: now) else { return }
        let records = table.records(
            at: message.distances, except: id, count: Limits.findRecordCount, random: &random)
        outgoing.send(Nodes(request: message.request, records: records).encoded, to: id)
    }
}

extension Bytes32 {
    /// One bit of a 256-bit value, where `index` 0 is the least significant and 255 the most
    /// significant.
    func bit(_ index: Int) -> Bool {
        let word =
            switch index >> 6 {
            case 3: first
            case 2: second
            case 1: third
            default: fourth
            }
        return word >> UInt64(index & 63) & 1 == 1
    }

    /// Sets one bit of a 256-bit value, where `index` 0 is the least significant and 255 the most
    /// significant.
    mutating func set(_ index: Int, to isSet: Bool) {
        let mask: UInt64 = 1 << UInt64(index & 63)
        func changed(_ word: UInt64) -> UInt64 { isSet ? word | mask : word & ~mask }
        switch index >> 6 {
        case 3: first = changed(first)
        case 2: second = changed(second)
        case 1: third = changed(third)
        default: fourth = changed(fourth)
        }
    }
}
