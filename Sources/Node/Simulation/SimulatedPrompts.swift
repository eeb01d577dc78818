internal import Identity
internal import MeshNode
internal import Pipelines
internal import Primitives
internal import Wire

/// One simulated request, as a sequence of steps whose correct results are known in advance.
struct SimulatedPrompt: Sendable {
    /// One forward pass of a simulated request, with its input and expected output.
    struct Step: Sendable {
        var position: Int
        var rowCount: Int
        /// The number of draft tokens for speculative decoding at the end of a simulated step,
        /// which may be rejected.
        var draftCount: Int
        var resultCount: Int
        var rows: [UInt8]
        var expected: ArraySlice<UInt8>
        var settledPosition: Int?
    }

    /// All forward passes of a simulated request so far, starting with the prefill steps.
    var steps: [Step] = []
    /// The number of decode steps that a simulated request has yet to generate.
    var stepsLeft: Int
    var sentCount = 0
    var returnedCount = 0
    /// The number of prefill steps in a simulated request. Only these can hit the prefix cache.
    var promptStepCount = 0
    /// The KV cache of a single-machine reference run, which gives the expected results of a
    /// simulated request.
    var cache: SimulatedCache
    var startedAt: Instant
    var progressedAt: Instant
    let patience: Interval
}

/// The simulation's workload: starts requests and compares every result with a reference run on a
/// single machine.
extension World {
    func prompt() {
        guard !isClosing else { return }
        schedule(.prompt, about: settings.promptInterval)
        let index =
            settings.isHousehold ? settings.nodeCount : random.below(prompterCount ?? nodes.count)
        startPrompt(at: index, patience: isHealed ? .seconds(20) : .seconds(5))
    }

    /// Returns false if the node is not running, or has enough requests.
    @discardableResult
    func startPrompt(at index: Int, patience: Interval) -> Bool {
        let simulated = nodes[index]
        guard simulated.isAlive, !simulated.isPaused, simulated.prompts.count < 4 else {
            return false
        }
        var load = RequestLoad(promptTokenCount: 60, responseTokenCount: settings.promptStepCount)
        if settings.isHousehold { load.localNode = nodes[0].keys.id }
        let ticket = simulated.machine?.node.openRequest(
            model: model.digest, positionLimit: 4_096,
            load: load,
            patience: patience, at: now, into: &outbox)
        if let ticket {
            var prompt = SimulatedPrompt(
                stepsLeft: 1 + random.below(settings.promptStepCount),
                cache: SimulatedCache(layers: LayerRange(0, model.layerCount)), startedAt: now,
                progressedAt: now, patience: patience)
            begin(&prompt, at: simulated)
            simulated.prompts[ticket] = prompt
        }
        performEffects(of: index)
        return true
    }

    /// Generates a request's prefill steps. The first few may repeat those of the node's previous
    /// prompt.
    func begin(_ prompt: inout SimulatedPrompt, at simulated: SimulatedNode) {
        var steps: [[UInt8]] = []
        if random.below(2) == 0 { steps += simulated.lastPrompt.prefix(1 + random.below(4)) }
        for _ in 0...random.below(3) { steps.append(randomRows(1 + random.below(40))) }
        for (index, rows) in steps.enumerated() {
            // Like a real client, request only the result for the prompt's last token.
            addStep(to: &prompt, rows: rows, resultCount: index + 1 < steps.count ? 0 : 1)
        }
        prompt.promptStepCount = steps.count
        simulated.lastPrompt = steps
    }

    func randomRows(_ rowCount: Int) -> [UInt8] {
        var rows: [UInt8] = []
        for _ in 0..<rowCount * model.hiddenSize * 4 {
            rows.append(UInt8(truncatingIfNeeded: random.next()))
        }
        return rows
    }

    func addStep(
        to prompt: inout SimulatedPrompt, rows: [UInt8], resultCount: Int, draftCount: Int = 0
    ) {
        let rowCount = rows.count / (model.hiddenSize * 4)
        let position = prompt.cache.position
        let whole = LayerRange(0, model.layerCount)
        let expected = SimulatedModel.run(
            whole, over: rows, rowByteCount: model.hiddenSize * 4, cache: &prompt.cache)
        prompt.steps.append(
            .init(
                position: position, rowCount: rowCount, draftCount: draftCount,
                resultCount: resultCount, rows: rows,
                expected: expected.suffix(resultCount * model.hiddenSize * 4)))
    }

    /// Adds a decode step of one token to a simulated request, sometimes followed by draft tokens.
    /// A random number of the previous step's draft tokens are treated as accepted.
    private func addDraftedStep(to prompt: inout SimulatedPrompt) {
        if let last = prompt.steps.last, last.draftCount > 0 {
            let held = random.below(last.draftCount + 1)
            let isThere = prompt.cache.rewind(to: last.position + 1 + held)
            precondition(isThere, "a drafted step is no longer than what a cache remembers")
        }
        let draftCount = settings.usesDrafts && random.below(3) == 0 ? 1 + random.below(4) : 0
        let rows = randomRows(1 + draftCount)
        addStep(to: &prompt, rows: rows, resultCount: 1 + draftCount, draftCount: draftCount)
        if draftCount > 0, random.below(2) == 0 { addTentativeSteps(to: &prompt) }
    }

    /// Adds steps that continue the last step's draft tokens, and one that corrects any of them.
    private func addTentativeSteps(to prompt: inout SimulatedPrompt) {
        guard let settled = prompt.steps.last?.position, prompt.stepsLeft > 1 else { return }
        let count = 1 + random.below(min(5, prompt.stepsLeft - 1))
        prompt.stepsLeft -= count + 1
        for _ in 0..<count {
            let rowCount = 1 + random.below(2)
            addStep(to: &prompt, rows: randomRows(rowCount), resultCount: rowCount)
            prompt.steps[prompt.steps.count - 1].settledPosition = settled
        }
        let missed = settled + 1 + random.below(prompt.cache.position - settled)
        let isThere = prompt.cache.rewind(to: missed)
        precondition(isThere, "a cache remembers all positions that are not settled")
        addStep(to: &prompt, rows: randomRows(1), resultCount: 1)
    }

    /// Sends as many of a simulated request's pending steps as its chain accepts. If the chain has
    /// lost its KV caches, this starts again from the first step.
    func sendSteps(_ ticket: RequestID, index: Int) {
        let simulated = nodes[index]
        while let prompt = simulated.prompts[ticket], prompt.sentCount < prompt.steps.count {
            let step = prompt.steps[prompt.sentCount]
            let isSent = simulated.machine?.node.step(
                ticket, position: step.position, rowCount: step.rowCount,
                resultCount: step.resultCount, rows: step.rows,
                settledPosition: step.settledPosition,
                mayBeCached: settings.allowsPrefixCache
                    && prompt.sentCount < prompt.promptStepCount, at: now, into: &outbox)
            guard isSent == true else { return }
            simulated.prompts.update(ticket) { $0.sentCount += 1 }
        }
    }

    func stepDone(_ ticket: RequestID, _ step: Step, index: Int) {
        let simulated = nodes[index]
        guard var prompt = simulated.prompts[ticket] else { return }
        guard prompt.returnedCount < prompt.sentCount,
            step.rows[...] == prompt.steps[prompt.returnedCount].expected
        else {
            if let count = wrongTextCount {
                wrongTextCount = count + 1
                return finishPrompt(ticket, prompt, index: index, isRight: false)
            }
            verdict = .wrong("node \(index) got a wrong result for \(step.request)")
            return
        }
        // With a second reference, each new step would copy all earlier ones.
        simulated.prompts.update(ticket) { $0.steps = [] }
        prompt.returnedCount += 1
        longestStall = max(longestStall, now.since(prompt.progressedAt))
        prompt.progressedAt = now
        if prompt.returnedCount == prompt.steps.count {
            guard prompt.stepsLeft > 0 else {
                finishPrompt(ticket, prompt, index: index)
                return
            }
            prompt.stepsLeft -= 1
            addDraftedStep(to: &prompt)
        }
        simulated.prompts[ticket] = prompt
        sendSteps(ticket, index: index)
    }

    private func finishPrompt(
        _ ticket: RequestID, _ prompt: SimulatedPrompt, index: Int, isRight: Bool = true
    ) {
        nodes[index].prompts[ticket] = nil
        promptsFinished += 1
        watchFinished?(ticket, prompt.startedAt, isRight)
        if prompt.startedAt >= healedAt { healedPrompts.finished += 1 }
        nodes[index].machine?.node.closeRequest(ticket, at: now, into: &outbox)
    }

    func promptFailed(_ ticket: RequestID, _ end: RequestEnd, index: Int) {
        guard let prompt = nodes[index].prompts.remove(ticket) else { return }
        promptsFailed += 1
        // An entry that has just resumed from a pause may not know any holders yet.
        let isForLayers =
            switch end {
            case .layersMissing, .modelTooLarge: true
            default: false
            }
        if isForLayers, now.since(uncoveredAt) > .seconds(10),
            now.since(nodes[index].pausedUntil) > .seconds(10)
        {
            promptsFailedCovered += 1
        }
        if prompt.startedAt >= healedAt { healedPrompts.failed += 1 }
    }
}
