internal import Identity
internal import Pipelines
public import Primitives

/// How far a request's results were verified.
public enum CheckOutcome: Hashable, Sendable {
    case unchecked
    /// A request was chosen for verification, but no second chain was available, or none lasted to
    /// the end.
    case noWitness
    /// A request needed no verification, because only this node and nodes that it trusts computed
    /// it.
    case trusted
    /// Two chains agreed on every result. `wrongChainCount` other chains were outvoted, and
    /// `doubted` lists their untrusted members.
    case confirmed(wrongChainCount: Int, doubted: [NodeID])
}

/// A request that runs as several replicas (lanes) on chains that share no untrusted node. The
/// arithmetic is deterministic, so a result is confirmed when two replicas return the same bytes.
struct CheckedRequest: Sendable {
    /// One replica of a request that is verified by running it on several chains.
    struct Lane: Sendable {
        let id: RequestID
        /// Every untrusted node that has been a stage of one replica of a verified request.
        var strangers: [Party] = []
        var sentCount = 0
        var isOpen = false
        /// The hash of each step result that one replica of a verified request has returned so far.
        var digests: [Digest] = []
        /// The step results of one replica of a request that no other replica has confirmed yet.
        var unproven: [Step] = []
    }

    /// The original request, from which further replicas are created to verify its results.
    let pattern: RoutedRequest
    /// Whether a request under verification fails rather than continue on a single chain.
    let isRequired: Bool
    var lanes: [Lane] = []
    /// Set if the lanes generate the tokens themselves. The request then takes no steps.
    var order: CheckedOrder?
    var openedCount = 1
    /// Whether a request's results are still compared across chains. False once it continues on a
    /// single chain.
    var isVoting = true
    /// The hash of each step result that a request's replicas have confirmed.
    private(set) var proofs: [Digest] = []
    private(set) var steps: [Step] = []
    /// How many of a verified request's first steps may be in the stages' prefix caches.
    private(set) var cacheableCount = 0
    /// How many of a verified request's first steps have had their input activations discarded.
    private var forgottenCount = 0
    private(set) var byteCount = 0
    private var wrongChainCount = 0
    private var doubted: [NodeID] = []

    init(like pattern: RoutedRequest, isRequired: Bool) {
        self.pattern = pattern
        self.isRequired = isRequired
    }

    /// Whether the inputs of all steps of a verified request are still kept, so that a new replica
    /// could start from the first.
    var hasAllSteps: Bool { forgottenCount == 0 }

    var outcome: CheckOutcome {
        isVoting ? .confirmed(wrongChainCount: wrongChainCount, doubted: doubted) : .noWitness
    }

    /// Whether the replicas of a verified request disagree on the result of the next step.
    var isDisputed: Bool { lanes.count { !$0.unproven.isEmpty } > 1 }

    /// Whether a verified request needs another replica to break a tie: every replica has returned
    /// the next result, and no two agree.
    var needsLane: Bool { lanes.allSatisfy { !$0.unproven.isEmpty } }

    /// Queues a step for all replicas of a verified request. Returns false if too many steps are in
    /// flight.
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

    /// Discards all steps of a verified request, which the driver will send again from position 0.
    mutating func rewind() {
        (steps, proofs, forgottenCount, cacheableCount, byteCount) = ([], [], 0, 0, 0)
    }

    mutating func take(_ result: Step, inLane index: Int) {
        lanes[index].digests.append(Digest.of(result.rows, for: .token))
        if lanes[index].digests.count > proofs.count { lanes[index].unproven.append(result) }
    }

    /// Removes and returns the next step result of a verified request once two replicas agree on
    /// it. A replica without untrusted nodes needs no confirmation.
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

    /// Removes and returns a replica of a request whose latest comparable result differs from the
    /// confirmed one. Call this after each result and each confirmation.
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
