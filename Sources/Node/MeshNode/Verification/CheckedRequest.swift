internal import Identity
internal import Pipelines
public import Primitives

/// How far a request's results were verified.
public enum CheckOutcome: Hashable, Sendable {
    case unchecked
    /// A check was due, but no second chain was available, or none lasted to the end.
    case noWitness
    /// Only this node and nodes that it trusts took part.
    case trusted
    /// Two chains agreed on every result. `wrongChainCount` other chains were outvoted, and
    /// `doubted` lists their untrusted members.
    case confirmed(wrongChainCount: Int, doubted: [NodeID])
}

/// A request that runs as several replicas (lanes) on chains that share no untrusted node. The
/// arithmetic is deterministic, so a result is confirmed when two replicas return the same bytes.
struct CheckedRequest: Sendable {
    /// One replica of the request.
    struct Lane: Sendable {
        let id: RequestID
        /// Every untrusted node that has been part of this replica.
        var strangers: [Party] = []
        var sentCount = 0
        /// The digest of each result so far.
        var digests: [Digest] = []
        /// Results that await confirmation by another replica.
        var unproven: [Step] = []
    }

    /// The template for additional replicas.
    let pattern: RoutedRequest
    /// Whether the request fails rather than continue with a single replica.
    let isRequired: Bool
    var lanes: [Lane] = []
    var openedCount = 1
    /// False once the request continues with a single replica.
    var isVoting = true
    /// The digest of each confirmed result.
    private(set) var proofs: [Digest] = []
    private(set) var steps: [Step] = []
    /// The number of leading steps that may be in the stages' prefix caches.
    private(set) var cacheableCount = 0
    /// The number of leading steps whose activations were discarded.
    private var forgottenCount = 0
    private(set) var byteCount = 0
    private var wrongChainCount = 0
    private var doubted: [NodeID] = []

    init(like pattern: RoutedRequest, isRequired: Bool) {
        self.pattern = pattern
        self.isRequired = isRequired
    }

    /// Whether a new replica could start from the first step.
    var hasAllSteps: Bool { forgottenCount == 0 }

    var outcome: CheckOutcome {
        isVoting ? .confirmed(wrongChainCount: wrongChainCount, doubted: doubted) : .noWitness
    }

    /// Whether replicas disagree on the next result.
    var isDisputed: Bool { lanes.count { !$0.unproven.isEmpty } > 1 }

    /// Whether every replica has returned the next result, and no two agree.
    var needsLane: Bool { lanes.allSatisfy { !$0.unproven.isEmpty } }

    /// Appends a step. Returns false if too many steps are in flight.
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

    /// Discards all steps, which the driver will send again.
    mutating func rewind() {
        (steps, proofs, forgottenCount, cacheableCount, byteCount) = ([], [], 0, 0, 0)
    }

    mutating func take(_ result: Step, inLane index: Int) {
        lanes[index].digests.append(Digest.of(result.rows, for: .token))
        if lanes[index].digests.count > proofs.count { lanes[index].unproven.append(result) }
    }

    /// Removes and returns the next result once it is confirmed. A replica without untrusted nodes
    /// needs no confirmation.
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

    /// Removes a replica whose latest result that can be judged is wrong. Call this after each
    /// result and each confirmation.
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
