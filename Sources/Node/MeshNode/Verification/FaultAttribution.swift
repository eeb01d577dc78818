internal import Identity
internal import Pipelines
internal import Primitives
internal import Trust

/// Finds the dishonest stage in an outvoted chain, while the response continues without that chain.
///
/// Each stage signs an attestation of its inputs and outputs. Other nodes then rerun the same
/// steps, stage by stage. A stage with correct inputs and wrong outputs is at fault. The reruns are
/// trusted because they end in the confirmed results.
struct FaultAttribution: Sendable {
    let lane: RequestID
    /// The request for which a chain returned a wrong result, as a template for recomputing each
    /// stage.
    let pattern: RoutedRequest
    let chain: [StageAssignment]
    var proofs: [Digest]
    private(set) var testimonies = OrderedTable<NodeID, Attestation>()
    /// When to stop waiting for the stages of an outvoted chain to send signed statements of their
    /// inputs and outputs.
    var deadline: Instant
    /// The request that recomputes one stage of an outvoted chain on other nodes, to see whether
    /// that stage was at fault.
    var rerun: RequestID?
    var sentCount = 0
    private(set) var place = 0
    /// The correct input activations for the stage of an outvoted chain that is being recomputed.
    private(set) var inputs: [Step]
    var outputs: [[UInt8]] = []
    private let resultCounts: [Int]
    private var suspicion: Evidence?

    init(
        of lane: CheckedRequest.Lane, chain: [StageAssignment], in check: CheckedRequest,
        at now: Instant
    ) {
        self.lane = lane.id
        self.chain = chain
        (pattern, proofs) = (check.pattern, check.proofs)
        deadline = now + TrustSettings.witnessTimeout
        inputs = Array(check.steps.prefix(lane.sentCount))
        resultCounts = inputs.map(\.resultCount)
        askForOutputs()
    }

    var hasAllAttestations: Bool { testimonies.count == chain.count }

    /// Keeps a stage's signed statement of its inputs and outputs if it is authentic, matches the
    /// stage's assignment, and arrives before other nodes begin to recompute the stages.
    mutating func accept(_ attestation: Attestation, from peer: NodeID, suite: CryptoSuite) -> Bool
    {
        guard rerun == nil, let stage = chain.first(where: { $0.node == peer }),
            attestation.layers == stage.layers, attestation.model == pattern.model,
            attestation.positionLimit == pattern.positionLimit,
            attestation.precision == pattern.load.precision,
            attestation.transcript.stepCount <= inputs.count,
            attestation.isGiven(by: stage.record, suite: suite)
        else { return false }
        testimonies[peer] = attestation
        return true
    }

    private mutating func askForOutputs() {
        for index in inputs.indices {
            inputs[index].isLast = true
            inputs[index].resultCount =
                place + 1 == chain.count ? resultCounts[index] : inputs[index].rowCount
        }
    }

    /// Compares what one stage of an outvoted chain signed with what other nodes recomputed, and
    /// moves on to the next stage. Returns false after the last stage.
    mutating func advance() -> Bool {
        let stage = chain[place]
        if suspicion == nil, let testimony = testimonies[stage.node] {
            let steps = Array(inputs.prefix(testimony.transcript.stepCount))
            let truth = testimony.honestTranscript(of: steps, outputs: outputs)
            if testimony.transcript.contradicts(truth) {
                suspicion = Evidence(record: stage.record, testimony: testimony, steps: steps)
            }
        }
        guard place + 1 < chain.count else { return false }
        for index in inputs.indices {
            (inputs[index].rows, inputs[index].embeddings) = (outputs[index], [])
        }
        (place, outputs, sentCount) = (place + 1, [], 0)
        askForOutputs()
        return true
    }

    /// The proof that a stage of an outvoted chain signed a wrong result, if there is any. Valid
    /// only after the last stage was recomputed.
    var evidence: Evidence? {
        let isConfirmed = zip(outputs, proofs).allSatisfy { Digest.of($0, for: .token) == $1 }
        return isConfirmed && suspicion?.steps.count ?? 0 <= proofs.count ? suspicion : nil
    }
}
