internal import Kademlia
public import Primitives
public import Wire

/// Estimates a whole swarm from a part of it, for an observer. This value decides whom to ask what,
/// and what follows from the answers; `Node.advance` carries questions and answers.
///
/// It has three parts: lookups of places spread over the key space say how many nodes there are;
/// each node found there is asked for its state; and for blocks of layers of which these nodes are
/// too few holders, ads are searched and the holders met.
public struct Census: Sendable {
    enum Question: Hashable, Sendable {
        case nodes(near: NodeID)
        /// A node's own state.
        case state(of: NodeID)
        /// Every state that a node knows.
        case neighbours(of: NodeID)
        case holders(LayerBlock)
        /// Whether the node can be reached.
        case meeting(NodeID)
    }

    private enum Phase: Sendable { case places, states, holders, done }

    let settings: CensusSettings
    /// Time runs from the first question on.
    private var startedAt: Instant?
    private var phase = Phase.places
    private var places: Places
    /// The state of each node that was found, once it has come, and when.
    private var states = OrderedTable<NodeID, NodeState>()
    private var statesAt = Instant.never
    /// Nodes that answered, and whether their state was asked for.
    private var met = OrderedTable<NodeID, Bool>()
    /// Nodes that are being met, and until when that is waited for.
    private var awaited = OrderedTable<NodeID, Instant>()
    private var silent = OrderedTable<NodeID, Bool>()
    private var statesEnd = Instant.never
    private var hasAskedNeighbours = false
    private var search = HolderSearch()

    init(settings: CensusSettings, seed: UInt64) {
        self.settings = settings
        places = Places(count: settings.placeCount, seed: seed)
    }

    /// Whether this observer has found somebody to ask.
    public var hasBegun: Bool { startedAt != nil }
    public var isDone: Bool { phase == .done }

    /// Whether it wants to hear states now. While it meets strangers it does not: a visitor asks
    /// each for all states that it knows.
    var wantsStates: Bool { phase == .states }

    // MARK: answers

    mutating func see(_ sight: LookupSample, at now: Instant) {
        guard phase == .places else { return }
        places.see(sight, at: now)
    }

    /// A node's state. One that was not met yet is only known by hearsay.
    mutating func take(_ state: NodeState, at now: Instant) {
        guard phase == .states else { return }
        if met.contains(state.id) {
            if states[state.id] == nil { statesAt = min(statesAt, now) }
            states[state.id] = state
        } else if places.isWhole, awaited[state.id] == nil, !silent.contains(state.id) {
            // In a small swarm nobody is left out whom the lookups did not find.
            awaited[state.id] = .never
        }
    }

    /// Nodes that it waits for a session with.
    var awaitedNodes: [NodeID] { awaited.keys }

    mutating func meet(_ id: NodeID) {
        awaited.remove(id)
        if phase == .states { met[id] = false } else { search.end(id, isReached: true) }
    }

    /// Blocks whose ads are being looked for.
    var searchedBlocks: [LayerBlock] { search.searchedBlocks }

    mutating func find(_ holdings: [(holder: NodeID, holding: Holding)], of block: LayerBlock) {
        search.find(holdings, of: block)
    }

    // MARK: questions

    /// What to ask now; nothing while answers are awaited.
    ///
    /// - Parameter byteCount: what the census has cost so far.
    mutating func next(byteCount: Int, at now: Instant) -> [Question] {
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
        for case .meeting(let id) in questions { awaited[id] = now + settings.answerTime }
        if questions.isEmpty, search.isDone { phase = .done }
        return questions
    }

    private mutating func nextStates(at now: Instant) -> [Question] {
        var questions: [Question] = []
        if places.isWhole, !hasAskedNeighbours {
            hasAskedNeighbours = true
            questions = met.keys.prefix(NodeSettings.stateAskCount).map { .neighbours(of: $0) }
        }
        for id in awaited.keys where awaited[id] == .never {
            awaited[id] = now + settings.answerTime
            questions.append(.meeting(id))
        }
        for id in met.keys where met[id] == false && questions.count < settings.questionCount {
            met[id] = true
            questions.append(.state(of: id))
        }
        if !questions.isEmpty { statesEnd = now + settings.answerTime }
        return questions
    }

    /// Whether every state has come, or was waited for long enough.
    private func isHeard(at now: Instant) -> Bool {
        if now >= statesEnd { return true }
        // In a small swarm neighbours have a second to name others.
        let isEarly = places.isWhole && statesEnd.since(now) + .seconds(1) > settings.answerTime
        return awaited.isEmpty && states.count == met.count && !isEarly
    }

    // MARK: what came out

    /// What is known so far; nil where too few lookups have ended.
    public func report(at now: Instant) -> SwarmReport? {
        guard let foundAt = places.firstSeenAt, !places.answered.isEmpty else { return nil }
        let isWhole = places.isWhole
        let density = isWhole ? nil : places.density
        // Some nodes answered, and nobody knows of which part they are all.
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

/// What a census found out about a swarm.
public struct SwarmReport: Sendable {
    /// Whether these are all nodes, and not a sample.
    public var isCounted: Bool
    /// Nodes that can be reached from here.
    public var nodeCount: Estimate
    /// The same by another method; nil where all were counted.
    public var zoneNodeCount: Estimate?
    /// Whether the two differ by more than chance explains.
    public var isDisputed: Bool
    /// Of the nodes that others name, those that did not answer.
    public var silentShare: Estimate?
    public var idleShare: Estimate?
    /// What all idle nodes together can compute.
    public var tokensPerSecond: Estimate?
    public var models: [ModelRisk] = []
    /// Since the first answer that a figure of nodes, or of states, rests on.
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
    /// What the node adds to the swarm while it is idle: a token takes a pass through each layer of
    /// a model. A node with layers of several models has its time for one of them.
    public var tokensPerSecond: Double {
        let layerCounts = holdings.filter { !$0.layers.isEmpty }.map(\.layerCount)
        guard presence == .idle, layerMicroseconds > 0, !layerCounts.isEmpty else { return 0 }
        let passes = 1e6 / Double(layerMicroseconds)
        return layerCounts.reduce(0) { $0 + passes / Double($1) } / Double(layerCounts.count)
    }
}

/// The places in the key space that a census looks at, and whom it found there.
struct Places: Sendable {
    private let count: Int
    private var random: SeededRandom
    /// What the first bits of all targets are changed by.
    private let mask: UInt64
    private var targets: [NodeID] = []
    /// Lookups that ended, and what those of them saw that found anybody.
    private var endedCount = 0
    private var sights = OrderedTable<NodeID, LookupSample>()
    private(set) var firstSeenAt: Instant?
    /// Whether these are all nodes: each part of the key space was seen to its edge.
    private(set) var isWhole = false
    private(set) var answered: [NodeID] = []
    private var mayBegin = true

    init(count: Int, seed: UInt64) {
        precondition(count.nonzeroBitCount == 1 && count >= Self.leastCount)
        self.count = count
        random = SeededRandom(seed: seed)
        mask = random.next()
    }

    /// So many are looked at in the smallest swarm.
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

    /// The first 2^n targets lie one in each 2^n-th part of the key space, for every n. So a swarm
    /// that is small enough is seen as a whole when a lookup around each saw beyond its part.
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

    /// As many nodes as a lookup of an ordinary node's settings finds.
    private var nearestCount: Int { KademliaSettings().closestCount }

    /// Targets to look for now.
    mutating func next(atOnce limit: Int, mayBegin: Bool) -> [NodeID] {
        self.mayBegin = mayBegin || targets.count < Self.leastCount
        var new: [NodeID] = []
        while self.mayBegin, !isWhole, targets.count < count,
            targets.count - endedCount < limit
        {
            // The number's bits, the last one first: what comes next lies in the largest gap.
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

    /// Whether no more lookups are awaited.
    var isSettled: Bool {
        isWhole || (endedCount == targets.count && (targets.count == count || !mayBegin))
    }

    /// Of those nearest to a place a lookup finds every one up to this, even where a third of all
    /// nodes are gone; farther ones it may miss.
    private static let surelyFoundCount = 10

    /// Nil where no lookup found enough nodes.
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

    /// Nodes near the places that did not answer.
    var silent: [NodeID] {
        let known = Set(answered)
        return Set(sights.values.flatMap(\.silent)).filter { !known.contains($0) }.sorted()
    }
}
