internal import Identity
internal import Primitives
internal import Wire

/// One iterative lookup (Kademlia section 2.3): ask the nearest known, learn nearer ones, until the
/// nearest `closestCount` have answered.
struct Lookup: Sendable {
    let target: NodeID
    let purpose: LookupPurpose
    let isUrgent: Bool
    let deadline: Instant
    /// Every node no farther from the target than this belongs to the target's region, in units of
    /// 2^-64 of the space; nil where the region is not known, or nothing depends on it.
    let regionRadius: UInt64?
    /// In order of distance to the target.
    private(set) var candidates = OrderedTable<Bytes32, Candidate>()
    /// The best ad of each holder.
    var ads = OrderedTable<NodeID, Ad>()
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

    /// Whether a caller waits for this lookup's event.
    var isAwaited: Bool {
        switch purpose {
        case .nodes, .ads, .publish: true
        case .ownNeighbours, .refresh: false
        }
    }

    /// Whether it ends only when all nodes near the target have answered or failed.
    var isThorough: Bool {
        switch purpose {
        case .ads, .refresh(isQuick: true): false
        case .nodes, .publish, .ownNeighbours, .refresh: !isUrgent
        }
    }

    /// Whether nodes on metered lines are left in peace: they keep no ads, and others know the way
    /// as well. Who looks for nodes wants all of them.
    var sparesMetered: Bool {
        switch purpose {
        case .nodes: false
        case .ads, .publish, .ownNeighbours, .refresh: true
        }
    }

    /// Whether the request tells the whole target: only where ads are asked for.
    var asksForAds: Bool { if case .ads = purpose { true } else { false } }

    mutating func add(_ record: NodeRecord, hopCount: Int) {
        let distance = record.id.distance(to: target)
        if var known = candidates[distance] {
            // A failed node with a later record may be back at another address.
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

    /// Asks nodes on metered lines after all, where there are no others.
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

    /// The nearest candidate to ask now, marked as asked; nil while enough answers are awaited.
    mutating func nextToAsk(concurrency: Int, closestCount: Int) -> NodeRecord? {
        let awaited = candidates.values.count { $0.progress == .asked }
        guard awaited < concurrency, requestCount < Limits.lookupRequestCount else { return nil }
        var seen = 0
        for index in candidates.keys.indices {
            let candidate = candidates.values[index]
            if candidate.progress == .failed || candidate.progress == .spared { continue }
            if seen >= closestCount, !isInRegion(candidates.keys[index]) { break }
            if candidate.progress == .fresh {
                candidates.update(at: index) { $0.progress = .asked }
                requestCount += 1
                return candidate.record
            }
            seen += 1
        }
        return nil
    }

    /// Nodes that answered, nearest first.
    var answered: [NodeRecord] {
        candidates.values.filter { $0.progress == .answered }.map(\.record)
    }

    /// The same, and those that were spared.
    var living: [NodeRecord] {
        candidates.values.filter { $0.progress == .answered || $0.progress == .spared }
            .map(\.record)
    }

    /// Of those that answered the nearest `closestCount`, and the others of the region.
    func nearest(closestCount: Int) -> [NodeRecord] {
        let answered = answered
        let inRegion = answered.prefix { isInRegion($0.id.distance(to: target)) }
        return Array(answered.prefix(max(closestCount, inRegion.count)))
    }

    /// Whether asking on can change nothing: the nearest `closestCount`, and all of the region,
    /// have answered or failed.
    func isSettled(closestCount: Int) -> Bool {
        if case .ads(let wanted) = purpose, ads.count >= wanted { return true }
        switch purpose {
        // Nodes behind routers are missing from some tables, even from their neighbours'.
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

    /// Whether somebody who waits can have the answer: the target itself answered, or so many of
    /// the nearest did (go-libp2p's beta).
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

/// What a lookup is for, and with it which request it sends and which event it ends in.
enum LookupPurpose: Sendable {
    case nodes
    case ads(wanted: Int)
    case publish(Ad)
    case ownNeighbours
    /// A quick one wants a few nodes of a bucket, not the nearest to its target.
    case refresh(isQuick: Bool)
}

/// A node that a lookup knows of.
struct Candidate: Sendable {
    /// A spared one pays for each byte: it counts as alive, and is not asked.
    enum Progress: Sendable { case fresh, spared, asked, slow, answered, failed }

    var record: NodeRecord
    var progress = Progress.fresh
    /// Steps from this node's table: 1 for a node in it.
    var hopCount: Int
}

/// Lookups of this node: what starts them, what they send, and how they end.
extension KademliaCore {
    mutating func startLookup(
        _ target: NodeID, _ purpose: LookupPurpose, urgent: Bool, at now: Instant,
        into outgoing: inout MessageQueue
    ) -> LookupID {
        if lookups.count >= Limits.lookupCount { endOldestLookup(at: now, into: &outgoing) }
        let id = LookupID(number: nextLookup)
        nextLookup += 1
        var lookup = Lookup(
            target: target, purpose: purpose, isUrgent: urgent,
            deadline: now + settings.lookupTimeout, regionRadius: regionRadius(for: purpose))
        let limit = settings.closestCount
        let recently = recentFailure(at: now)
        for entry in table.closest(to: target, count: limit)
        where !cache.hasFailed(entry.freshest, after: recently) {
            lookup.add(entry.freshest, hopCount: 1)
        }
        // Nodes it has only heard of may be nearer than any in its table.
        for record in cache.closest(to: target, count: limit, unfailedSince: recently) {
            lookup.add(record, hopCount: 1)
        }
        if lookup.candidates.count < Limits.lookupSeedMinimum {
            // With so few to ask, try those that failed a moment ago as well.
            let all = table.closest(to: target, count: limit).map(\.freshest)
            let cached = cache.closest(to: target, count: limit, unfailedSince: now)
            for record in all + cached { lookup.add(record, hopCount: 1) }
        }
        lookup.spareNobodyIfAlone()
        if case .ads = purpose { collectOwnAds(&lookup, at: now) }
        advance(id, lookup, at: now, into: &outgoing)
        return id
    }

    /// Where ads are kept and looked for: within a distance at which as many honest nodes are
    /// expected as keep an ad, so that ids placed beside a topic don't push them aside
    /// (SR-DHT-Store; decision 13).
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

    /// Failures after this moment keep a node out of lookups.
    func recentFailure(at now: Instant) -> Instant { now - settings.failureMemory }

    /// Starts with the ads that this node stores itself.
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

    /// Ends a lookup with what it has.
    mutating func endEarly(
        _ id: LookupID, _ lookup: Lookup, at now: Instant, into outgoing: inout MessageQueue
    ) {
        lookups.remove(id)
        counters.lookupsCutShort += 1
        finish(id, lookup, isWhole: false, at: now, into: &outgoing)
    }

    /// Sends what a lookup may send now; ends it where nothing is left to learn. Callers take the
    /// lookup out of the table: two owners would have its candidates copied.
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
            finish(id, lookup, isWhole: true, at: now, into: &outgoing)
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

    /// Gives a reply's records to the lookup that asked, which goes on.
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
        case .ads: emit(.foundAds(id, lookup.ads.values))
        case .publish(let ad):
            put(ad, topic: lookup.target, to: closest, publication: id, at: now, into: &outgoing)
        case .ownNeighbours: finishSelfLookup(at: now)
        case .refresh: break
        }
    }
}

/// Which log-distances to ask `peer` for so that it names nodes near `target`.
///
/// Nodes of the peer's bucket i are nearer to the target than the peer exactly where bit i of the
/// XOR of both is set: so the two highest set bits first, then the highest clear bit below, whose
/// nodes are hardly farther than the peer.
func distancesToAsk(_ peer: NodeID, for target: NodeID, nodeCount: Int) -> [Int] {
    let distance = peer.distance(to: target)
    let top = 256 - distance.leadingZeroBitCount
    guard top > 0 else {
        // The peer is the target: its neighbours begin where one node is expected.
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

/// Estimates how many nodes there are, from how densely they lie around the targets of finished
/// lookups.
struct SizeEstimator: Sendable {
    private var samples = OrderedTable<NodeID, Int>()
    private var order: [NodeID] = []

    /// Adds what a whole lookup saw: the distances of all nodes near `target` that are alive, this
    /// node's own among them, nearest first. One sample for each target, because two lookups of the
    /// same target say the same.
    mutating func add(target: NodeID, distances: [Bytes32], closestCount: Int) {
        let estimate: Int
        if distances.count < closestCount {
            estimate = distances.count
        } else {
            // (k - 1) / d_k with d_k as a fraction of the space: unbiased for one lookup.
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

    /// The median of all samples; nil before the first. The median of a Gamma(16) variable lies
    /// 4.2 percent off its mean, which is divided out where the samples are many enough for it.
    var median: Int? {
        guard !samples.isEmpty else { return nil }
        let sorted = samples.values.sorted()
        let middle = sorted[sorted.count / 2]
        guard sorted.count >= 5, middle > 64, middle < Int.max / 2_000 else { return middle }
        return middle * 1_000 / 958
    }
}
