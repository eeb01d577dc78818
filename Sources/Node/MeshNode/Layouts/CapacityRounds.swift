internal import Placement
internal import Primitives
internal import Wire

/// A client's rounds of asking a household's nodes what they can do for a model.
struct CapacityRounds: Sendable {
    /// The latest round for one model.
    struct Round: Sendable {
        var askedAt: Instant
        var awaited: [NodeID]
        var capacities = OrderedTable<NodeID, Capacity>()
        var isOpen = true
        var isForWaiting: Bool
        var hasRecruited = false
        var verdict = LayoutVerdict.arranged
        /// The layout that the nodes were last told, if any.
        var stages: [ChainStage] = []
    }

    /// The time between rounds while a request waits, and while the model has a chain.
    private static let waitingInterval = Interval.seconds(1)
    static let reviewInterval = Interval.seconds(30)
    /// How long a waiting request waits for a node's capacity.
    static let answerTime = Interval.seconds(3)

    private var rounds = OrderedTable<Digest, Round>()

    subscript(model: Digest) -> Round? { rounds[model] }

    func isDue(_ model: Digest, isWaiting: Bool, at now: Instant) -> Bool {
        guard let last = rounds[model], last.isForWaiting == isWaiting else { return true }
        let interval =
            !isWaiting
            ? Self.reviewInterval : last.isOpen ? Self.answerTime * 2 : Self.waitingInterval
        return last.askedAt + interval <= now
    }

    mutating func begin(_ model: Digest, asking nodes: [NodeID], isWaiting: Bool, at now: Instant) {
        rounds.removeAll { _, round in round.askedAt + Self.reviewInterval <= now }
        var round = Round(askedAt: now, awaited: nodes, isForWaiting: isWaiting)
        if let last = rounds[model], now < last.askedAt + Self.answerTime * 2 {
            round.verdict = last.verdict
            round.stages = last.stages
        }
        rounds[model] = round
    }

    mutating func receive(_ capacity: Capacity, from node: NodeID) {
        rounds.update(capacity.model) { round in
            guard let index = round.awaited.firstIndex(of: node) else { return }
            round.awaited.remove(at: index)
            round.capacities[node] = capacity
        }
    }

    /// Whether a round has all the answers that it will get, and no verdict yet.
    func isRipe(_ model: Digest, at now: Instant) -> Bool {
        guard let round = rounds[model], round.isOpen else { return false }
        return round.awaited.isEmpty || round.isForWaiting && round.askedAt + Self.answerTime <= now
    }

    /// Whether to recruit readers for a prompt now, which is once a round, when it has its answers.
    mutating func takeRecruitingTurn(_ model: Digest, at now: Instant) -> Bool {
        guard let round = rounds[model], !round.hasRecruited,
            round.awaited.isEmpty || round.askedAt + Self.answerTime <= now
        else { return false }
        rounds.update(model) { $0.hasRecruited = true }
        return true
    }

    mutating func conclude(_ model: Digest, _ verdict: LayoutVerdict, stages: [ChainStage] = []) {
        rounds.update(model) {
            $0.isOpen = false
            $0.verdict = verdict
            $0.stages = stages
        }
    }
}
