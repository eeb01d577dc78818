internal import Identity
internal import Primitives
internal import Wire

/// One iterative lookup (Kademlia section 2.3). It queries the closest known nodes and learns of
/// closer ones, until the closest `closestCount` have answered.
struct Lookup: Sendable {
    let target: NodeID
    let purpose: LookupPurpose
    let isUrgent: Bool
    let deadline: Instant
    /// The XOR distance from a DHT lookup's target within which every node is queried, as a defense
    /// against Sybil IDs. It is in units of 2^-64 of the ID space, and nil if unknown or irrelevant
    /// to this lookup.
    let regionRadius: UInt64?
    /// The nodes that a DHT lookup has discovered, ordered by XOR distance to its target.
    private(set) var candidates = OrderedTable<Bytes32, Candidate>()
    /// The provider records that a DHT lookup has collected: the newest from each publishing node.
    var ads = OrderedTable<NodeID, Ad>()
    /// Whether the lookup may stop on its way to a popular topic (see HotTopics.swift).
    var mayStopShort = false
    /// Whether it has done so, and only awaits the replies to its earlier requests.
    var hasStoppedShort = false
    private(set) var requestCount = 0

    init(
        target: NodeID, purpose: LookupPurpose, isUrgent: Bool, deadline: Instant,
        regionRadius: UInt64? = nil
    ) {
        self.target = target
        self.purpose = purpose
        self.isUrgent = isUrgent
        self.deadline = deadline
        self.regionRadius = regionRadius
    }

    private func isInRegion(_ distance: Bytes32) -> Bool {
        regionRadius.map { distance.first <= $0 } ?? false
    }

    /// Whether a caller is waiting for this DHT lookup's result, which is not so for routing table
    /// maintenance.
    var isAwaited: Bool {
        switch purpose {
        case .nodes, .ads, .publish: true
        case .ownNeighbours, .refresh: false
        }
    }

    /// Whether a DHT lookup ends only when all nodes near its target have answered or failed.
    var isThorough: Bool {
        switch purpose {
        case .ads, .refresh(isQuick: true): false
        case .nodes, .publish, .ownNeighbours, .refresh: !isUrgent
        }
    }

    /// Whether a DHT lookup skips nodes on metered connections. They store no provider records and
    /// other nodes can route just as well, but a search for nodes has to find them too.
    var sparesMetered: Bool {
        switch purpose {
        case .nodes: false
        case .ads, .publish, .ownNeighbours, .refresh: true
        }
    }

    /// Whether a DHT lookup asks for provider records (`FindAds`), the only query that reveals the
    /// whole target key to peers.
    var asksForAds: Bool { if case .ads = purpose { true } else { mayStopShort } }

    mutating func add(_ record: NodeRecord, hopCount: Int) {
        let distance = record.id.distance(to: target)
        if var known = candidates[distance] {
            // A failed node with a newer record may be back at another address.
            guard known.record.sequence < record.sequence, known.progress == .failed else { return }
            known = Candidate(record: record, hopCount: known.hopCount)
            candidates[distance] = known
            return
        }
        candidates[distance] = Candidate(
            record: record, progress: sparesMetered && record.isMetered ? .spared : .fresh,
            hopCount: hopCount)
        if candidates.count > Limits.lookupCandidateCount, let last = candidates.keys.last {
            candidates.remove(last)
        }
    }

    /// Lets a DHT lookup query nodes on metered connections, which it normally skips, if it knows
    /// no others.
    mutating func spareNobodyIfAlone() {
        guard candidates.values.allSatisfy({ $0.progress == .spared }) else { return }
        for index in candidates.keys.indices {
            candidates.update(at: index) { $0.progress = .fresh }
        }
    }

    mutating func mark(_ id: NodeID, _ progress: Candidate.Progress) {
        candidates.update(id.distance(to: target)) { $0.progress = progress }
    }

    func candidate(_ id: NodeID) -> Candidate? { candidates[id.distance(to: target)] }

    /// Returns the next node that a DHT lookup should query, and marks it as asked; nil
    /// if there is none, or the concurrency or request limit has been reached.
    mutating func nextToAsk(concurrency: Int, closestCount: Int) -> NodeRecord? {
        let awaited = candidates.values.count { $0.progress == .asked }
        guard !hasStoppedShort, awaited < concurrency, requestCount < Limits.lookupRequestCount
        else { return nil }
        var (seen, chosen) = (0, Int?.none)
        for index in candidates.keys.indices {
            let candidate = candidates.values[index]
            if candidate.progress == .failed || candidate.progress == .spared { continue }
            if seen >= closestCount, !isInRegion(candidates.keys[index]) { break }
            if candidate.progress == .fresh, chosen == nil || asksFarthestFirst { chosen = index }
            seen += 1
        }
        guard let chosen else { return nil }
        candidates.update(at: chosen) { $0.progress = .asked }
        requestCount += 1
        return candidates.values[chosen].record
    }

    /// The nodes that answered a DHT lookup, closest to its target first.
    var answered: [NodeRecord] {
        candidates.values.filter { $0.progress == .answered }.map(\.record)
    }

    /// The nodes that a DHT lookup considers alive, closest first: those that answered, and those
    /// skipped for being on a metered connection.
    var living: [NodeRecord] {
        candidates.values.filter { $0.progress == .answered || $0.progress == .spared }
            .map(\.record)
    }

    /// A DHT lookup's result: the k closest nodes that answered, plus any others that answered
    /// within the Sybil defense radius around the target.
    func nearest(closestCount: Int) -> [NodeRecord] {
        let answered = answered
        let inRegion = answered.prefix { isInRegion($0.id.distance(to: target)) }
        return Array(answered.prefix(max(closestCount, inRegion.count)))
    }

    /// Whether a DHT lookup is finished. Normally that is when the k closest nodes, and all nodes
    /// within the Sybil defense radius around the target, have answered or failed.
    func isSettled(closestCount: Int) -> Bool {
        if case .ads(let wanted) = purpose, ads.count >= wanted { return true }
        if hasStoppedShort { return !candidates.values.contains { $0.progress == .asked } }
        switch purpose {
        // Nodes behind NAT are missing from some tables, even from their neighbors'.
        case .nodes where isUrgent: if isAnswerKnown(by: closestCount / 2) { return true }
        case .refresh(isQuick: true): if isAnswerKnown(by: 3) { return true }
        case .nodes, .refresh, .ads, .publish, .ownNeighbours: break
        }
        let isSpent = requestCount >= Limits.lookupRequestCount
        var seen = 0
        for index in candidates.keys.indices {
            let progress = candidates.values[index].progress
            if progress == .failed || progress == .spared { continue }
            if progress == .fresh, isSpent { continue }
            if seen >= closestCount, !isInRegion(candidates.keys[index]) { return true }
            guard progress == .answered else { return false }
            seen += 1
        }
        return true
    }

    /// Whether a DHT lookup can end early because the target itself or the closest `count` nodes
    /// have answered (go-libp2p's beta parameter).
    private func isAnswerKnown(by count: Int) -> Bool {
        var seen = 0
        for candidate in candidates.values where candidate.progress != .failed {
            guard candidate.progress == .answered else { return false }
            if candidate.record.id == target { return true }
            seen += 1
            if seen == count { return true }
        }
        return true
    }
}

/// The goal of a DHT lookup, which determines its request type and the event that reports its
/// result.
enum LookupPurpose: Sendable {
    case nodes
    case ads(wanted: Int)
    case publish(Ad)
    case ownNeighbours
    /// A DHT lookup that refreshes a routing table bucket. A quick one needs only a few nodes in
    /// the bucket, not the closest ones to its target.
    case refresh(isQuick: Bool)
}

/// A node that a DHT lookup has discovered, and the state of the query to it.
struct Candidate: Sendable {
    /// The state of a DHT lookup's query to one node. A `spared` node is on a metered connection:
    /// it counts as alive but is not queried.
    enum Progress: Sendable { case fresh, spared, asked, slow, answered, failed }

    var record: NodeRecord
    var progress = Progress.fresh
    /// The number of hops in which a DHT lookup discovered a node; 1 for a node from this node's
    /// own routing table.
    var hopCount: Int
}

/// Starting, advancing and finishing iterative DHT lookups.
extension KademliaCore {
    mutating func startLookup(
        _ target: NodeID, _ purpose: LookupPurpose, urgent: Bool, mayStopShort: Bool = false,
        at now: Instant,
        into outgoing: inout MessageQueue
    ) -> LookupID {
        if lookups.count >= Limits.lookupCount { endOldestLookup(at: now, into: &outgoing) }
        let id = LookupID(number: nextLookup)
        nextLookup += 1
        var lookup = Lookup(
            target: target, purpose: purpose, isUrgent: urgent,
            deadline: now + settings.lookupTimeout, regionRadius: regionRadius(for: purpose))
        lookup.mayStopShort = mayStopShort
        let limit = settings.closestCount
        let recently = recentFailure(at: now)
        for entry in table.closest(to: target, count: limit)
        where !cache.hasFailed(entry.freshest, after: recently) {
            lookup.add(entry.freshest, hopCount: 1)
        }
        // Cached nodes may be closer than any in the table, but would skip the way to a topic.
        if !mayStopShort || lookup.candidates.count < limit {
            for record in cache.closest(to: target, count: limit, unfailedSince: recently) {
                lookup.add(record, hopCount: 1)
            }
        }
        if lookup.candidates.count < Limits.lookupSeedMinimum {
            // With so few candidates, also try nodes that failed recently.
            let all = table.closest(to: target, count: limit).map(\.freshest)
            let cached = cache.closest(to: target, count: limit, unfailedSince: now)
            for record in all + cached { lookup.add(record, hopCount: 1) }
        }
        lookup.spareNobodyIfAlone()
        if case .ads = purpose { collectOwnAds(&lookup, at: now) }
        advance(id, lookup, at: now, into: &outgoing)
        return id
    }

    /// The XOR distance from a DHT topic within which its provider records are stored and looked
    /// up. That region is expected to hold k honest nodes, so Sybil IDs placed next to the topic
    /// cannot displace them (SR-DHT-Store; design decision 13).
    private func regionRadius(for purpose: LookupPurpose) -> UInt64? {
        switch purpose {
        case .nodes, .ownNeighbours, .refresh: return nil
        case .ads, .publish: break
        }
        guard settings.keepsRegions, let nodeCount = sizeEstimator.median else { return nil }
        let share = UInt64.max / UInt64(max(nodeCount, 1))
        let (radius, isWhole) = share.multipliedReportingOverflow(by: UInt64(settings.closestCount))
        return isWhole ? .max : radius
    }

    /// The cutoff for recent failures: nodes that failed to answer after this time are left out of
    /// DHT lookups.
    func recentFailure(at now: Instant) -> Instant { now - settings.failureMemory }

    /// Seeds a DHT lookup with the matching provider records that this node itself stores.
    private mutating func collectOwnAds(_ lookup: inout Lookup, at now: Instant) {
        let kept = store.ads(
            of: lookup.target, count: Limits.storedAdsPerTopic, at: now, random: &random)
        for aged in kept where aged.ad.record.id != own.id {
            lookup.ads[aged.ad.record.id] = aged.ad
        }
    }

    private mutating func endOldestLookup(at now: Instant, into outgoing: inout MessageQueue) {
        let index = lookups.values.firstIndex { !$0.isAwaited && !$0.isUrgent } ?? 0
        endEarly(lookups.keys[index], lookups.values[index], at: now, into: &outgoing)
    }

    /// Ends a DHT lookup before it has converged, and reports its partial results.
    mutating func endEarly(
        _ id: LookupID, _ lookup: Lookup, at now: Instant, into outgoing: inout MessageQueue
    ) {
        lookups.remove(id)
        counters.lookupsCutShort += 1
        finish(id, lookup, isWhole: false, at: now, into: &outgoing)
    }

    /// Sends a DHT lookup's next requests, or finishes it if it has converged. Callers first remove
    /// it from the table of running lookups, because a second reference would trigger a
    /// copy-on-write of its candidates.
    mutating func advance(
        _ id: LookupID, _ lookup: consuming Lookup, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        let concurrency = lookup.isUrgent ? settings.urgentConcurrency : settings.concurrency
        while !lookup.isSettled(closestCount: settings.closestCount),
            let record = lookup.nextToAsk(
                concurrency: concurrency, closestCount: settings.closestCount)
        {
            cache.insert(record)
            if lookup.asksForAds {
                let number = beginRequest(record.id, .lookupAds(id), at: now)
                outgoing.send(
                    FindAds(request: number, topic: lookup.target).encoded, to: record.id)
            } else {
                let distances = distancesToAsk(
                    record.id, for: lookup.target, nodeCount: nodeCountEstimate)
                let purpose = KademliaRequest.Purpose.lookup(id, distances: distances)
                let number = beginRequest(record.id, purpose, at: now)
                outgoing.send(
                    FindNodes(request: number, distances: distances).encoded, to: record.id)
            }
        }
        if lookup.isSettled(closestCount: settings.closestCount) {
            lookups.remove(id)
            finish(id, lookup, isWhole: !lookup.hasStoppedShort, at: now, into: &outgoing)
        } else {
            lookups[id] = lookup
        }
    }

    mutating func handle(
        _ message: Nodes, from peer: KademliaPeer, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        let id = peer.record.id
        let request = finishRequest(message.request, from: id, at: now) { purpose in
            switch purpose {
            case .lookup, .check: true
            case .lookupAds, .put: false
            }
        }
        guard let request else { return }
        if case .check = request.purpose {
            checkGap = min(checkGap * 3 / 2, settings.livenessIntervalMaximum)
        }
        var asked: [Int] = []
        switch request.purpose {
        case .lookup(_, let distances), .check(let distances): asked = distances
        case .lookupAds, .put: break
        }
        let fitting = message.records.filter { asked.contains(id.logDistance(to: $0.id)) }
        counters.recordsMisplaced += UInt64(message.records.count - fitting.count)
        let records = verified(fitting, toldBy: peer)
        continueLookup(request, with: records, at: now, into: &outgoing)
    }

    mutating func handle(
        _ message: Ads, from peer: KademliaPeer, at now: Instant, into outgoing: inout MessageQueue
    ) {
        let request = finishRequest(message.request, from: peer.record.id, at: now) { purpose in
            if case .lookupAds = purpose { true } else { false }
        }
        guard let request else { return }
        if let id = request.lookup, var lookup = lookups[id] {
            for aged in message.ads where aged.ad.record.id != own.id {
                collect(aged, into: &lookup)
            }
            lookup.stopIfWellSupplied()
            lookups[id] = lookup
        }
        let records = verified(message.records, toldBy: peer)
        continueLookup(request, with: records, at: now, into: &outgoing)
    }

    mutating func collect(_ aged: AgedAd, into lookup: inout Lookup) {
        let (ad, holder) = (aged.ad, aged.ad.record.id)
        guard aged.remainingSeconds > 0 else { return }
        if let known = lookup.ads[holder], known.sequence >= ad.sequence { return }
        guard isAuthentic(ad) else {
            counters.adsForged += 1
            return
        }
        lookup.ads[holder] = ad
        adopt(ad.record)
    }

    /// Adds the nodes in a DHT reply to the candidates of the lookup that requested them, and sends
    /// its next requests.
    mutating func continueLookup(
        _ request: KademliaRequest, with records: [NodeRecord], at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        guard let id = request.lookup, var lookup = lookups.remove(id) else { return }
        let hopCount = (lookup.candidate(request.peer)?.hopCount ?? 0) + 1
        lookup.mark(request.peer, .answered)
        let recently = recentFailure(at: now)
        for record in records where !cache.hasFailed(record, after: recently) {
            lookup.add(record, hopCount: hopCount)
        }
        advance(id, lookup, at: now, into: &outgoing)
    }

    private mutating func finish(
        _ id: LookupID, _ lookup: Lookup, isWhole: Bool, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        let answered = lookup.answered
        counters.lookupsFinished += 1
        let nearest = lookup.candidates.values.first { $0.progress == .answered }
        counters.hopCount += UInt64(nearest?.hopCount ?? 0)
        if isWhole, lookup.isThorough, !answered.isEmpty {
            var distances = lookup.living.map { $0.id.distance(to: lookup.target) }
            if !own.isTransient { distances.append(own.id.distance(to: lookup.target)) }
            distances.sort()
            sizeEstimator.add(
                target: lookup.target, distances: distances, closestCount: settings.closestCount)
        }
        if isWhole { keepSight(of: lookup) }
        let closest = lookup.nearest(closestCount: settings.closestCount)
        switch lookup.purpose {
        case .nodes: emit(.foundNodes(id, closest))
        case .ads:
            if lookup.hasStoppedShort {
                sampledTopics.insert(lookup.target, until: now + settings.topicRetryTime)
            }
            emit(.foundAds(id, lookup.ads.values))
        case .publish(let ad) where lookup.hasStoppedShort:
            sendAd(ad, topic: lookup.target, to: closest, publication: id, at: now, into: &outgoing)
        case .publish(let ad):
            put(ad, topic: lookup.target, to: closest, publication: id, at: now, into: &outgoing)
        case .ownNeighbours: finishSelfLookup(at: now)
        case .refresh: break
        }
    }
}

/// The log-distances to request from `peer` so that it returns nodes near `target`.
///
/// The nodes in the peer's bucket i are closer to the target than the peer exactly if bit i of
/// `peer XOR target` is set. The two highest set bits therefore come first, followed by the highest
/// clear bit below the top one, whose nodes are barely farther away than the peer.
func distancesToAsk(_ peer: NodeID, for target: NodeID, nodeCount: Int) -> [Int] {
    let distance = peer.distance(to: target)
    let top = 256 - distance.leadingZeroBitCount
    guard top > 0 else {
        // The peer is the target. Its neighbors start at the distance where one node is expected.
        let nearest = 256 - (Int.bitWidth - max(nodeCount, 1).leadingZeroBitCount)
        return [nearest + 1, nearest + 2, nearest].map { min(max($0, 1), 256) }.unique
    }
    var (set, clear): (Int?, Int?) = (nil, nil)
    for index in stride(from: top - 1, through: 1, by: -1) where set == nil || clear == nil {
        if distance.bit(index - 1) { set = set ?? index } else { clear = clear ?? index }
    }
    return [top, set, clear].compactMap { $0 }
}

extension [Int] {
    fileprivate var unique: [Int] {
        reduce(into: []) { if !$0.contains($1) { $0.append($1) } }
    }
}

/// Estimates the swarm's size from the density of node IDs around the targets of finished DHT
/// lookups.
struct SizeEstimator: Sendable {
    private var samples = OrderedTable<NodeID, Int>()
    private var order: [NodeID] = []

    /// Adds a swarm size sample from a complete DHT lookup, given the sorted XOR distances of all
    /// live nodes near `target`, including this one. Only one sample per target is kept, because
    /// repeating a lookup gives the same result.
    mutating func add(target: NodeID, distances: [Bytes32], closestCount: Int) {
        let estimate: Int
        if distances.count < closestCount {
            estimate = distances.count
        } else {
            // (k - 1) / d_k, with d_k as a fraction of the ID space, is unbiased for one lookup.
            let last = max(distances[closestCount - 1].first, 1)
            let (high, low) = (UInt64(closestCount - 1), UInt64(0))
            estimate =
                high < last
                ? Int(clamping: last.dividingFullWidth((high, low)).quotient) : Int.max / 2
        }
        if samples[target] == nil { order.append(target) }
        samples[target] = estimate
        if order.count > Limits.densitySampleCount { samples.remove(order.removeFirst()) }
    }

    /// The swarm size estimate: the median of the estimates from individual DHT lookups, or nil
    /// before the first. They depend on a Gamma(16) variable whose median is 4.2% off its mean,
    /// which is corrected once there are enough samples.
    var median: Int? {
        guard !samples.isEmpty else { return nil }
        let sorted = samples.values.sorted()
        let middle = sorted[sorted.count / 2]
        guard sorted.count >= 5, middle > 64, middle < Int.max / 2_000 else { return middle }
        return middle * 1_000 / 958
    }
}
