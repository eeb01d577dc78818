internal import Identity
internal import Pipelines
public import Primitives

/// What is known of whether a request's results are right.
public enum CheckOutcome: Hashable, Sendable {
    case unchecked
    /// It was to be checked, and there was no second chain, or none to its end.
    case noWitness
    /// Nobody but this computer and nodes that it trusts had a part.
    case trusted
    /// Two chains had each result alike. So many others were wrong, with these nodes in them.
    case confirmed(wrongChainCount: Int, doubted: [NodeID])
}

/// A request that chains without a common node compute side by side, each in a lane of its own.
/// The arithmetic is exact, so a result is proven when two lanes have the same bytes.
struct CheckedRequest: Sendable {
    struct Lane: Sendable {
        let id: RequestID
        /// Everybody who has had a part in it, but for those who are believed anyway.
        var strangers: [Party] = []
        var sentCount = 0
        /// Of each result so far.
        var digests: [Digest] = []
        /// Results that wait for another lane's.
        var unproven: [Step] = []
    }

    /// What further lanes are opened from.
    let pattern: RoutedRequest
    /// Whether it fails rather than go on with a single lane.
    let isRequired: Bool
    var lanes: [Lane] = []
    var openedCount = 1
    /// False once it goes on with a single lane.
    var isVoting = true
    /// Of each proven result.
    private(set) var proofs: [Digest] = []
    private(set) var steps: [Step] = []
    /// So many first steps may be in the stages' prefix caches.
    private(set) var cacheableCount = 0
    /// The rows of so many first steps are forgotten.
    private var forgottenCount = 0
    private(set) var byteCount = 0
    private var wrongChainCount = 0
    private var doubted: [NodeID] = []

    init(like pattern: RoutedRequest, isRequired: Bool) {
        self.pattern = pattern
        self.isRequired = isRequired
    }

    /// Whether another lane could begin with the first step.
    var hasAllSteps: Bool { forgottenCount == 0 }

    var outcome: CheckOutcome {
        isVoting ? .confirmed(wrongChainCount: wrongChainCount, doubted: doubted) : .noWitness
    }

    /// Two lanes have the next result, and it is not the same.
    var isDisputed: Bool { lanes.count { !$0.unproven.isEmpty } > 1 }

    /// Every lane has spoken, and nothing is proven by that.
    var needsLane: Bool { lanes.allSatisfy { !$0.unproven.isEmpty } }

    /// False where as many steps as may be are under way.
    mutating func add(_ step: Step, mayBeCached: Bool, isKept: Bool) -> Bool {
        guard steps.count - proofs.count < Limits.stepsInFlight else { return false }
        if mayBeCached, cacheableCount == steps.count { cacheableCount += 1 }
        steps.append(step)
        byteCount += step.rows.count
        guard !isKept || !isVoting || !hasAllSteps else { return true }
        while lanes.allSatisfy({ $0.sentCount > forgottenCount }) {
            byteCount -= steps[forgottenCount].rows.count
            (steps[forgottenCount].rows, steps[forgottenCount].embeddings) = ([], [])
            forgottenCount += 1
        }
        return true
    }

    /// The shell sends all steps again.
    mutating func rewind() {
        (steps, proofs, forgottenCount, cacheableCount, byteCount) = ([], [], 0, 0, 0)
    }

    mutating func take(_ result: Step, inLane index: Int) {
        lanes[index].digests.append(Digest.of(result.rows, for: .token))
        if lanes[index].digests.count > proofs.count { lanes[index].unproven.append(result) }
    }

    /// The next result, if it is proven by now. A lane without strangers needs no second one.
    mutating func nextProven() -> Step? {
        let next = proofs.count
        let voters = lanes.filter { !$0.unproven.isEmpty }
        let winner = voters.first { lane in
            !isVoting || lane.strangers.isEmpty
                || voters.count { $0.digests[next] == lane.digests[next] } > 1
        }
        guard let winner else { return nil }
        proofs.append(winner.digests[next])
        for index in lanes.indices where !lanes[index].unproven.isEmpty {
            lanes[index].unproven.removeFirst()
        }
        return winner.unproven[0]
    }

    /// Takes out a lane whose latest result that can be judged is wrong. To be called after each
    /// result and each proof.
    mutating func nextOutvoted() -> Lane? {
        let index = lanes.firstIndex { lane in
            let last = min(lane.digests.count, proofs.count) - 1
            return last >= 0 && lane.digests[last] != proofs[last]
        }
        guard let index else { return nil }
        wrongChainCount += 1
        doubted += lanes[index].strangers.map(\.peer)
        return lanes.remove(at: index)
    }
}
