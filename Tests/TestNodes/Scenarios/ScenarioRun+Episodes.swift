import MeshNode
import Pieces
import Primitives
import TestNetwork
import Wire

/// Sequences of events that reach rules which single events seldom meet. The first computer is
/// their subject.
extension ScenarioRun {
    private enum Episode: CaseIterable {
        /// The owner runs all of a model of which the node has a share, idle or paused.
        case wholeBesideShare, wholeWhilePaused
        case updateOfPinned
        /// The owner, or the circle, asks for more models than the node has room for.
        case ownersCrowd, circlesCrowd
        case shrinkingUnderLoad
        /// A client stands in for its node, which then returns.
        case standingIn
        /// A client runs a model that barely fits, which the nodes then hold together.
        case clientBeforeNodes
        /// The circle needs the memory of a model that the owner has just used.
        case circleAfterOwner
    }

    func playEpisode(with number: Int) {
        let episode = pick(Episode.allCases)
        let model = models[number]
        narrate("\(episode)")
        switch episode {
        case .wholeBesideShare, .wholeWhilePaused:
            let model = pick(Array(models[2...3]))
            setPresence(.idle, on: 0)
            spread(model)
            run(for: .seconds(4))
            setPresence(episode == .wholeWhilePaused ? .paused : .idle, on: 0)
            complete(ScenarioPrompt(model, stepCount: 2), within: .localNode, on: 0)
            setPresence(.idle, on: 0)
        case .updateOfPinned:
            propose(model, isPinned: true, on: 0)
            run(for: .seconds(4))
            update(number, on: 0)
        case .ownersCrowd:
            for model in Self.crowd.prefix(5) {
                pull(model, on: 0)
                complete(ScenarioPrompt(model, stepCount: 1), within: .localNode, on: 0)
            }
        case .circlesCrowd:
            serveCrowd()
            lookUpModels()
        case .shrinkingUnderLoad:
            let model = pick(Array(models[1...3]))
            complete(ScenarioPrompt(model, stepCount: 14), within: .anywhere, on: hosts.count - 1)
            for (index, host) in hosts.enumerated() where chance(percent: 70) {
                setAvailableMemory(host.memoryByteCount / 3, on: index)
            }
        case .standingIn:
            reboot(0, after: .seconds(3))
            for _ in 0..<2 {
                complete(ScenarioPrompt(model, stepCount: 1), within: .anywhere, on: 0)
                run(for: .seconds(3))
            }
        case .clientBeforeNodes:
            let model = models[hosts[0].memoryByteCount < 12 * Self.layerByteCount ? 3 : 4]
            pull(model, on: 0)
            complete(ScenarioPrompt(model, stepCount: 1), within: .ownProcess, on: 0)
            spread(model)
        case .circleAfterOwner:
            complete(ScenarioPrompt(models[2], stepCount: 1), within: .localNode, on: 0)
            complete(
                ScenarioPrompt(pick(Array(models[3...4])), stepCount: 1), within: .anywhere,
                on: hosts.count - 1)
        }
    }

    private func serveCrowd() {
        guard let node = hosts[0].node?.id else { return }
        let client = client(on: 0)
        for model in Self.crowd {
            pull(model, on: 0)
            addStored(model, to: client)
            act(client) { $0.ask(node, toServe: model.digest, at: $1, into: &$2) }
            run(for: .milliseconds(100))
        }
    }

    /// Has a computer without a node look for some models by name, which makes nodes offer them.
    private func lookUpModels() {
        let client = client(on: hosts.count - 1)
        for model in models.prefix(3) {
            let query = ManifestQuery.name(model.signed.manifest.name)
            pull(model, on: 0)
            act(client) { $0.findModel(query, isServed: false, at: $1, into: &$2) }
            run(for: .milliseconds(100))
            act(client) { node, _, _ in node.stopFinding(query) }
        }
    }
}
