internal import Identity
internal import Pipelines
internal import Primitives
internal import Trust

/// The search for the liar in a chain that was outvoted, while the answer goes on without it.
///
/// Its stages sign what they got and gave. Other nodes then run the same steps again, stage by
/// stage: who had the right rows and gave wrong ones has lied. The reruns are believed because they
/// end in the proven results.
struct FaultAttribution: Sendable {
    let lane: RequestID
    /// The checked request.
    let pattern: RoutedRequest
    let chain: [StageAssignment]
    var proofs: [Digest]
    var testimonies = OrderedTable<NodeID, Attestation>()
    /// Until when testimonies are waited for.
    var deadline: Instant
    /// The request that runs a stage's layers again.
    var rerun: RequestID?
    var sentCount = 0
    private(set) var place = 0
    /// What the stage at `place` should have got.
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
        deadline = now + TrustSettings.witnessPatience
        inputs = Array(check.steps.prefix(lane.sentCount))
        resultCounts = inputs.map(\.resultCount)
        askForOutputs()
    }

    private mutating func askForOutputs() {
        for index in inputs.indices {
            inputs[index].isLast = true
            inputs[index].resultCount =
                place + 1 == chain.count ? resultCounts[index] : inputs[index].rowCount
        }
    }

    /// Holds a stage's testimony against the rerun of its layers; false after the last stage.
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

    /// After the last stage.
    var evidence: Evidence? {
        let isConfirmed = zip(outputs, proofs).allSatisfy { Digest.of($0, for: .token) == $1 }
        return isConfirmed && suspicion?.steps.count ?? 0 <= proofs.count ? suspicion : nil
    }
}

extension Node {
    /// Whether a liar is still being looked for.
    public var hasInquests: Bool { !inquests.isEmpty }

    mutating func beginInquest(of lane: CheckedRequest.Lane, in id: RequestID, at now: Instant) {
        let chain = pipelines.client.chain(of: lane.id)
        remember(lane.strangers.count == 1 ? .lied : .doubted, of: lane.strangers.map(\.peer))
        guard let check = checks[id], check.hasAllSteps, !chain.isEmpty,
            inquests.count < Limits.inquestCount
        else { return drop(lane.id) }
        requests[lane.id] = nil
        pipelines.client.question(lane.id, into: &outgoing)
        inquests.append(FaultAttribution(of: lane, chain: chain, in: check, at: now))
    }

    mutating func take(_ testimony: Attestation, from peer: NodeID, at now: Instant) {
        guard let index = inquests.firstIndex(where: { $0.lane == testimony.request }) else {
            return
        }
        let inquest = inquests[index]
        guard inquest.rerun == nil, let stage = inquest.chain.first(where: { $0.node == peer }),
            testimony.layers == stage.layers, testimony.model == inquest.pattern.model,
            testimony.positionLimit == inquest.pattern.positionLimit,
            testimony.activations == inquest.pattern.load.activations,
            testimony.transcript.stepCount <= inquest.inputs.count,
            testimony.isGiven(by: stage.record, suite: settings.suite)
        else { return }
        inquests[index].testimonies[peer] = testimony
        if inquests[index].testimonies.count == inquest.chain.count { beginRerun(index, at: now) }
    }

    /// Goes on without the testimonies that have not come.
    mutating func fireInquests(at now: Instant) {
        inquests.removeAll { $0.deadline <= now && $0.testimonies.isEmpty }
        for index in inquests.indices where inquests[index].deadline <= now {
            beginRerun(index, at: now)
        }
    }

    private mutating func beginRerun(_ index: Int, at now: Instant) {
        let inquest = inquests[index]
        var request = RoutedRequest(pipelines.client.newRequest(), beside: inquest.pattern, at: now)
        request.layers = inquest.chain[inquest.place].layers
        request.avoided += inquest.chain.map(\.node).filter { !isTrusted($0) }
        inquests[index].rerun = request.id
        inquests[index].deadline = .never
        open(request, at: now)
    }

    mutating func handle(_ effect: NodeEffect, ofRerun id: RequestID, at now: Instant) {
        guard let index = inquests.firstIndex(where: { $0.rerun == id }) else { return }
        switch effect {
        case .stepDone(let result): inquests[index].outputs.append(result.rows)
        case .requestRewound, .requestFailed:
            inquests.remove(at: index)
            return drop(id)
        default: break
        }
        let waiting = inquests[index].inputs[inquests[index].sentCount...]
        let sentCount = send(waiting, as: id, at: now)
        inquests[index].sentCount += sentCount
        guard inquests[index].outputs.count == inquests[index].inputs.count else { return }
        drop(id)
        if inquests[index].advance() { return beginRerun(index, at: now) }
        guard let evidence = inquests.remove(at: index).evidence else { return }
        remember(.lied, of: [evidence.record.id])
        emit(.keepEvidence(evidence))
    }
}
