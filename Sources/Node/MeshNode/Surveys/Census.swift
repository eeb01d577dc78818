internal import Kademlia
public import Primitives
public import Wire

/// Estimates the size and health of a swarm from a sample. The census decides which queries to send
/// and interprets the replies; `Node.advance` carries both.
///
/// It has three phases. Lookups spread over the key space estimate the node count. Each node found
/// is then asked for its state. Finally, for blocks of layers with too few holders in the sample,
/// provider records are looked up and their holders contacted.
public struct Census: Sendable {
    private enum Phase: Sendable { case places, states, holders, done }

    let settings: CensusSettings
    /// When the sampling of a swarm sent its first query.
    private var startedAt: Instant?
    private var phase = Phase.places
    private var places: Places
    /// The node states received while sampling a swarm. `statesAt` is when the first one arrived.
    private var states = OrderedTable<NodeID, NodeState>()
    private var statesAt = Instant.never
    /// The sampled nodes that responded, and whether each has been asked for its state.
    private var met = OrderedTable<NodeID, Bool>()
    /// The nodes that are being contacted to sample a swarm, and when each attempt times out.
    private var awaited = OrderedTable<NodeID, Instant>()
    private var silent = OrderedTable<NodeID, Bool>()
    private var statesEnd = Instant.never
    private var hasAskedNeighbours = false
    private var search = HolderSearch()

    init(settings: CensusSettings, seed: UInt64) {
        self.settings = settings
        places = Places(count: settings.placeCount, seed: seed)
    }

    /// Whether the client that samples a swarm has found a first peer to query.
    public var hasBegun: Bool { startedAt != nil }
    public var isDone: Bool { phase == .done }

    /// Whether a client that samples a swarm should have gossip running. It is off while many new
    /// nodes are contacted, because the client would ask each of them for all its node states.
    var wantsStates: Bool { phase == .states }

    // MARK: answers

    mutating func see(_ sight: LookupSample, at now: Instant) {
        guard phase == .places else { return }
        places.see(sight, at: now)
    }

    /// Adds a node's gossiped state to the sample of a swarm. The state counts only if that node
    /// has responded itself.
    mutating func take(_ state: NodeState, at now: Instant) {
        guard phase == .states else { return }
        if met.contains(state.id) {
            if states[state.id] == nil { statesAt = min(statesAt, now) }
            states[state.id] = state
        } else if places.isWhole, awaited[state.id] == nil, !silent.contains(state.id) {
            // In a small swarm, nodes that the lookups missed are contacted too.
            awaited[state.id] = .never
        }
    }

    /// The sampled nodes with which a handshake has yet to complete.
    var awaitedNodes: [NodeID] { awaited.keys }

    mutating func meet(_ id: NodeID) {
        awaited.remove(id)
        if phase == .states { met[id] = false } else { search.end(id, isReached: true) }
    }

    /// The blocks of layers whose provider records are being looked up in the DHT.
    var searchedBlocks: [LayerBlock] { search.searchedBlocks }

    mutating func find(_ holdings: [(holder: NodeID, holding: Holding)], of block: LayerBlock) {
        search.find(holdings, of: block)
    }

    // MARK: questions

    /// Returns the next queries for sampling a swarm, or none while replies are awaited.
    ///
    /// - Parameter byteCount: The traffic that sampling has caused so far.
    mutating func next(byteCount: Int, at now: Instant) -> [SurveyQuery] {
        let time = now.since(startedAt ?? now)
        startedAt = startedAt ?? now
        if time >= settings.time { phase = .done }
        for id in awaited.keys where (awaited[id] ?? .never) <= now {
            awaited.remove(id)
            if phase == .states { silent[id] = true } else { search.end(id, isReached: false) }
        }
        if phase == .places {
            let mayBegin = byteCount < settings.placesByteCount && time < settings.placesTime
            let targets = places.next(atOnce: settings.lookupCount, mayBegin: mayBegin)
            guard targets.isEmpty else { return targets.map { .nodes(near: $0) } }
            let isLate = time >= settings.placesTime + settings.answerTime
            guard places.isSettled || isLate else { return [] }
            for id in places.answered { met[id] = false }
            phase = .states
        }
        if phase == .states {
            let questions = nextStates(at: now)
            guard questions.isEmpty, isHeard(at: now) else { return questions }
            search = HolderSearch(states.values, settings: settings)
            phase = .holders
        }
        guard phase == .holders else { return [] }
        let questions = search.next(
            maySearch: byteCount < settings.searchByteCount && time < settings.searchTime,
            mayMeet: byteCount < settings.meetingByteCount)
        for case .connect(let id) in questions { awaited[id] = now + settings.answerTime }
        if questions.isEmpty, search.isDone { phase = .done }
        return questions
    }

    private mutating func nextStates(at now: Instant) -> [SurveyQuery] {
        var questions: [SurveyQuery] = []
        if places.isWhole, !hasAskedNeighbours {
            hasAskedNeighbours = true
            questions = met.keys.prefix(NodeSettings.stateAskCount).map { .knownStates(of: $0) }
        }
        for id in awaited.keys where awaited[id] == .never {
            awaited[id] = now + settings.answerTime
            questions.append(.connect(id))
        }
        for id in met.keys where met[id] == false && questions.count < settings.questionCount {
            met[id] = true
            questions.append(.state(of: id))
        }
        if !questions.isEmpty { statesEnd = now + settings.answerTime }
        return questions
    }

    /// Whether every sampled node has sent its state or timed out.
    private func isHeard(at now: Instant) -> Bool {
        if now >= statesEnd { return true }
        // In a small swarm, neighbors get one second to report further nodes.
        let isEarly = places.isWhole && statesEnd.since(now) + .seconds(1) > settings.answerTime
        return awaited.isEmpty && states.count == met.count && !isEarly
    }

    // MARK: results

    /// The estimates of a swarm's size and health so far, or nil if too few DHT lookups have
    /// finished.
    public func report(at now: Instant) -> SwarmReport? {
        guard let foundAt = places.firstSeenAt, !places.answered.isEmpty else { return nil }
        let isWhole = places.isWhole
        let density = isWhole ? nil : places.density
        // Some nodes responded, but it is unknown what fraction of the swarm they are.
        guard isWhole || density != nil else { return nil }
        let all = isWhole ? max(met.count, places.answered.count) : places.answered.count
        var nodeCount =
            density?.nodeCount ?? Estimate(exactly: Double(all), sampleCount: all)
        nodeCount.sampleCount = all
        var report = SwarmReport(
            isCounted: isWhole, nodeCount: nodeCount, zoneNodeCount: density?.zoneNodeCount,
            isDisputed: density?.isDisputed ?? false)
        let unheard = places.silent.filter { !met.contains($0) }.count + silent.count
        report.silentShare = share(unheard, of: unheard + all)
        report.nodesAge = now.since(foundAt)
        report.statesAge = statesAt == .never ? .zero : now.since(statesAt)
        let told = states.values
        report.idleShare = share(told.count { $0.presence == .idle }, of: told.count)
        report.tokensPerSecond = Estimate.total(told.map(\.tokensPerSecond), of: nodeCount)
        report.models = search.risks
        return report
    }

    private func share(_ count: Int, of sampleCount: Int) -> Estimate? {
        guard places.isWhole, sampleCount > 0 else {
            return Estimate.share(count, of: sampleCount)
        }
        return Estimate(
            exactly: Double(count) / Double(sampleCount), sampleCount: sampleCount)
    }
}

/// The size and health of a swarm, as estimated from a sample of its nodes or counted in full.
public struct SwarmReport: Sendable {
    /// Whether the figures about a swarm come from a count of all its nodes rather than from a
    /// sample.
    public var isCounted: Bool
    /// The number of nodes in the swarm that are reachable from this client.
    public var nodeCount: Estimate
    /// A second estimate of a swarm's node count, from counting nodes in fixed-size zones of the
    /// DHT key space. Nil if all nodes were counted.
    public var zoneNodeCount: Estimate?
    /// Whether the two estimates of a swarm's node count differ by more than sampling error
    /// explains.
    public var isDisputed: Bool
    /// The fraction of the nodes that peers named in DHT lookups or gossip, but that did not
    /// respond.
    public var silentShare: Estimate?
    public var idleShare: Estimate?
    /// The combined throughput of all idle nodes.
    public var tokensPerSecond: Estimate?
    public var models: [ModelRisk] = []
    /// The age of the oldest reply behind a swarm's estimated node count. `statesAge` is the same
    /// for the figures based on node states.
    public var nodesAge = Interval.zero
    public var statesAge = Interval.zero

    init(
        isCounted: Bool, nodeCount: Estimate, zoneNodeCount: Estimate?, isDisputed: Bool
    ) {
        self.isCounted = isCounted
        self.nodeCount = nodeCount
        self.zoneNodeCount = zoneNodeCount
        self.isDisputed = isDisputed
    }
}

extension NodeState {
    /// The throughput that the node contributes while idle, given that a token passes through every
    /// layer of a model. A node with several models divides its time among them.
    public var tokensPerSecond: Double {
        let layerCounts = holdings.filter { !$0.layers.isEmpty }.map(\.layerCount)
        guard presence == .idle, layerMicroseconds > 0, !layerCounts.isEmpty else { return 0 }
        let passes = 1e6 / Double(layerMicroseconds)
        return layerCounts.reduce(0) { $0 + passes / Double($1) } / Double(layerCounts.count)
    }
}

/// The points in the DHT key space that are looked up to estimate a swarm's size, and the nodes
/// found near them.
struct Places: Sendable {
    private let count: Int
    private var random: SeededRandom
    /// A random mask for the leading bits of all DHT keys that are looked up to sample a swarm.
    private let mask: UInt64
    private var targets: [NodeID] = []
    /// The number of finished DHT lookups for sampling a swarm. `sights` has the results of those
    /// that found any node.
    private var endedCount = 0
    private var sights = OrderedTable<NodeID, LookupSample>()
    private(set) var firstSeenAt: Instant?
    /// Whether all nodes of a swarm were found, because the DHT lookups covered the entire key
    /// space.
    private(set) var isWhole = false
    private(set) var answered: [NodeID] = []
    private var mayBegin = true

    init(count: Int, seed: UInt64) {
        precondition(count.nonzeroBitCount == 1 && count >= Self.leastCount)
        self.count = count
        random = SeededRandom(seed: seed)
        mask = random.next()
    }

    /// The minimum number of DHT lookups for sampling a swarm, however small it is.
    private static let leastCount = 4

    mutating func see(_ sight: LookupSample, at now: Instant) {
        guard targets.contains(sight.target) else { return }
        endedCount += 1
        guard !sight.answered.isEmpty else { return }
        firstSeenAt = firstSeenAt ?? now
        sights[sight.target] = sight
        let known = Set(answered)
        answered += sight.answered.filter { !known.contains($0) }
        isWhole = isWhole || coversAll
    }

    /// Whether the DHT lookups so far have covered the entire key space. For every n, the first 2^n
    /// targets fall into distinct 2^n-ths of it, so a small swarm is fully covered once each lookup
    /// has seen beyond its own part.
    private var coversAll: Bool {
        var (partCount, bitCount) = (Self.leastCount, 2)
        while partCount <= targets.count {
            let isSeen = targets.prefix(partCount).allSatisfy { target in
                guard let sight = sights[target] else { return false }
                guard sight.answered.count >= nearestCount, let last = sight.answered.last else {
                    return true
                }
                return target.distance(to: last).leadingZeroBitCount < bitCount
            }
            if isSeen { return true }
            partCount *= 2
            bitCount += 1
        }
        return false
    }

    /// The number of nodes that a DHT lookup returns with default settings.
    private var nearestCount: Int { KademliaSettings().closestCount }

    /// Returns the DHT keys to look up next in order to sample a swarm.
    mutating func next(atOnce limit: Int, mayBegin: Bool) -> [NodeID] {
        self.mayBegin = mayBegin || targets.count < Self.leastCount
        var new: [NodeID] = []
        while self.mayBegin, !isWhole, targets.count < count,
            targets.count - endedCount < limit
        {
            // Bit reversal puts each new target into the largest gap.
            let number = UInt64(targets.count)
            var reversed: UInt64 = 0
            for bit in 0..<count.trailingZeroBitCount where number >> UInt64(bit) & 1 == 1 {
                reversed |= 1 << UInt64(63 - bit)
            }
            var place = Bytes32(random: &random)
            let rest = UInt64.max >> UInt64(count.trailingZeroBitCount)
            place.first = (place.first & rest) | ((reversed ^ mask) & ~rest)
            targets.append(NodeID(place))
            new.append(NodeID(place))
        }
        return new
    }

    /// Whether the DHT lookups that sample a swarm are over, with none left to wait for.
    var isSettled: Bool {
        isWhole || (endedCount == targets.count && (targets.count == count || !mayBegin))
    }

    /// A lookup reliably finds this many of the nodes nearest to its target, even if a third of all
    /// nodes are gone. It may miss more distant ones.
    private static let surelyFoundCount = 10

    /// The density of node IDs in the DHT key space, which gives the swarm's size. Nil if no lookup
    /// found enough nodes.
    var density: KeySpaceDensity? {
        let distances = sights.values.map { sight in
            sight.answered.prefix(Self.surelyFoundCount).map {
                Double($0.distance(to: sight.target).first) / 0x1p64
            }
        }
        return KeySpaceDensity(
            distances.filter { $0.count == Self.surelyFoundCount },
            nearestCount: Self.surelyFoundCount)
    }

    /// The nodes near the sampled DHT keys that did not answer any lookup.
    var silent: [NodeID] {
        let known = Set(answered)
        return Set(sights.values.flatMap(\.silent)).filter { !known.contains($0) }.sorted()
    }
}
