import MeshNode
import Pieces
import Pipelines
import Primitives
import TestNetwork
import Wire

/// A client's request, from the search for its model to its last step.
final class ScenarioPrompt {
    /// Which computers may run a request.
    enum Scope { case anywhere, localNode, ownProcess }

    let model: PieceModel
    let stepCount: Int
    var scope = Scope.anywhere
    /// How long the model should stay loaded afterwards, if the client says so.
    var keepSeconds: Int?
    var client: ScenarioPeer?
    /// Nil while the client looks for the model.
    var request: RequestID?
    var position = 0
    /// How often the chain has lost its caches. A step that was planned before is not sent.
    var rewindCount = 0

    init(_ model: PieceModel, stepCount: Int) {
        self.model = model
        self.stepCount = stepCount
    }

    var rows: [UInt8] { (0..<16).map { UInt8(truncatingIfNeeded: $0 + position) } }
}

/// A scenario's clients, which send one step a second and check each result.
extension ScenarioRun {
    private static let patience = Interval.seconds(6)

    func drawPrompt(_ model: PieceModel) -> ScenarioPrompt {
        let prompt = ScenarioPrompt(model, stepCount: pick([1, 1, 3, 8]))
        prompt.keepSeconds = chance(percent: 20) ? pick([0, 4, 60]) : nil
        if chance(percent: 5) { prompt.scope = .ownProcess }
        return prompt
    }

    /// Runs a few models in turn, each of which only this computer's node may run.
    func askLocally(on index: Int) {
        for _ in 0..<pick([1, 1, 3]) {
            complete(drawPrompt(pick(Array(models.prefix(4)))), within: .localNode, on: index)
        }
    }

    /// Starts a request, and gives it a few seconds to end.
    func complete(_ prompt: ScenarioPrompt, within scope: ScenarioPrompt.Scope, on index: Int) {
        prompt.scope = scope
        ask(prompt, on: index)
        run(for: .seconds(4), until: { !isRunning(prompt) })
    }

    func ask(_ prompt: ScenarioPrompt, on index: Int) {
        let client = client(on: index)
        let query = ManifestQuery.digest(prompt.model.digest)
        narrate("\(client.name) asks for \(prompt.model.signed.manifest.name), \(prompt.scope)")
        prompt.client = client
        prompts.append(prompt)
        guard !addStored(prompt.model, to: client) else { return open(prompt, by: client) }
        act(client) { $0.findModel(query, isServed: false, at: $1, into: &$2) }
        schedule(after: Self.patience) { [unowned self] in
            guard isRunning(prompt), prompt.request == nil else { return }
            act(client) { node, _, _ in node.stopFinding(query) }
            fail(prompt)
        }
    }

    /// Tells a client of a model in its computer's store. Returns false if it isn't there.
    @discardableResult
    func addStored(_ model: PieceModel, to client: ScenarioPeer) -> Bool {
        closeUnusedModels(of: client)
        guard let stored = hosts[client.host].store.find(.digest(model.digest)) else {
            return false
        }
        act(client) {
            $0.addModel(
                stored.manifest, pieces: stored.pieces, isServed: false, isKept: stored.isKept,
                at: $1, into: &$2)
        }
        return true
    }

    func handle(_ event: NodeEvent, of client: ScenarioPeer) {
        func prompt(_ id: RequestID) -> ScenarioPrompt? { prompts.first { $0.request == id } }
        switch event {
        case .manifestFound(let signed):
            for prompt in prompts
            where prompt.client === client && prompt.request == nil
                && prompt.model.digest == signed.manifest.digest
            {
                open(prompt, by: client)
            }
        case .requestOpened(let id, _): prompt(id).map(sendStep)
        case .requestRewound(let id):
            guard let prompt = prompt(id) else { return }
            prompt.position = 0
            prompt.rewindCount += 1
            sendStep(of: prompt)
        case .requestWaiting(let id, _):
            let obstacle = client.read { $0.obstacle(to: id, at: now) }
            trace.add("waits for \(String(describing: obstacle))", by: client.name, at: now)
        case .stepDone(let step): prompt(step.request).map { receive(step, of: $0, by: client) }
        case .requestFailed(let id, _): prompt(id).map(fail)
        default: break
        }
    }

    /// Lets the requests end. One may wait for an hour while nodes load, so it is canceled instead,
    /// provided that its client can say what it waits for.
    func finishPrompts() {
        run(for: .seconds(30), until: { prompts.isEmpty })
        for prompt in prompts {
            guard let client = prompt.client, let id = prompt.request else { continue }
            guard client.read({ $0.obstacle(to: id, at: now) }) != nil else { continue }
            act(client) { $0.cancelRequest(id, at: $1, into: &$2) }
            fail(prompt)
        }
        if !run(for: .seconds(10), until: { prompts.isEmpty }) {
            trace.add(violation: "a request neither ends nor waits for anything", by: "*", at: now)
        }
    }

    /// Makes room for another model, as a server's cache of open models does.
    private func closeUnusedModels(of client: ScenarioPeer) {
        let open = client.read { $0.openModels.map(\.digest) }
        let unused = open.filter { model in !prompts.contains { $0.model.digest == model } }
        for model in unused.prefix(max(0, open.count - 4)) {
            act(client) { $0.forgetModel(model, at: $1, into: &$2) }
        }
    }

    private func isRunning(_ prompt: ScenarioPrompt) -> Bool { prompts.contains { $0 === prompt } }

    private func open(_ prompt: ScenarioPrompt, by client: ScenarioPeer) {
        var load = RequestLoad(promptTokenCount: 1, responseTokenCount: prompt.stepCount)
        if let node = hosts[client.host].node, node.isUp { load.localNode = node.id }
        let allowed = prompt.scope == .localNode ? load.localNode.map { [$0] } ?? [] : nil
        let hasEnds = hosts[client.host].store.pieces.contains(prompt.model.pieces[0].root)
        act(client) {
            if !hasEnds { $0.fetch(model: prompt.model.digest, pieceIndex: 0, at: $1, into: &$2) }
            prompt.request = $0.openRequest(
                model: prompt.model.digest, positionLimit: 16, load: load, patience: Self.patience,
                isLocal: prompt.scope == .ownProcess, allowed: allowed, at: $1, into: &$2)
        }
    }

    private func sendStep(of prompt: ScenarioPrompt) {
        guard isRunning(prompt), let client = prompt.client, let id = prompt.request else { return }
        act(client) {
            _ = $0.step(
                id, position: prompt.position, rowCount: 1, resultCount: 1, rows: prompt.rows,
                at: $1, into: &$2)
        }
    }

    private func receive(_ step: Step, of prompt: ScenarioPrompt, by client: ScenarioPeer) {
        let layers = LayerRange(0, prompt.model.signed.manifest.layerCount)
        if step.rows != Self.run(layers, prompt.rows) {
            report(violation: "a step has a wrong result", on: client)
        }
        prompt.position += 1
        guard prompt.position == prompt.stepCount else {
            return schedule(after: .seconds(1)) { [unowned self, count = prompt.rewindCount] in
                if prompt.rewindCount == count { sendStep(of: prompt) }
            }
        }
        trace.answeredCount += 1
        prompts.removeAll { $0 === prompt }
        act(client) { $0.closeRequest(step.request, at: $1, into: &$2) }
        if let seconds = prompt.keepSeconds { keep(prompt.model, seconds: seconds, by: client) }
    }

    private func fail(_ prompt: ScenarioPrompt) {
        trace.failedCount += 1
        prompts.removeAll { $0 === prompt }
    }
}
