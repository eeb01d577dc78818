import Circle
import Identity
import MeshNode
import Policies
import Primitives
import Simulation
import TestNetwork
import Wire

/// What the owners, the operator and other programs do to a scenario's computers.
extension ScenarioRun {
    /// The kinds of event.
    private enum Event {
        case request, localRequest, pull, pin, unpin, spread, keepAlive, pause, resume, starve
        case reboot, exit, update, delete, memory, device, damage, publish
        case episode
    }

    /// How often each kind of event happens, relative to the others.
    private var weights: [(event: Event, weight: Int)] {
        let common: [(event: Event, weight: Int)] = [
            (.request, 12), (.pause, 3), (.resume, 2), (.reboot, 2), (.exit, 1), (.memory, 4),
            (.device, 1), (.damage, 1), (.update, 1), (.keepAlive, 2),
        ]
        let ofOwners: [(event: Event, weight: Int)] = [
            (.localRequest, 8), (.pull, 2), (.pin, 3), (.unpin, 2), (.spread, 1), (.starve, 1),
            (.delete, 1), (.episode, 8),
        ]
        switch scenario {
        case .household: return common + ofOwners + [(.request, 6), (.publish, 1)]
        case .circle: return common + ofOwners
        case .fleet: return common + ofOwners.map { ($0.event, 1) } + [(.publish, 6)]
        case .curated: return common + [(.publish, 4)]
        }
    }

    func drawEvent() {
        let event = pick(weights.flatMap { Array(repeating: $0.event, count: $0.weight) })
        // The first computer is the busiest, so that its models compete for memory.
        let host = chance(percent: 60) ? 0 : dice.below(hosts.count)
        let nodeHost = host % (hosts.count - 1)
        let isListed = !listed.isEmpty && chance(percent: 80)
        let number = isListed ? pick(listed) : dice.below(models.count)
        let model = models[number]
        narrate("\(event) on \(host): \(model.signed.manifest.name) \(model.digest.short)")
        switch event {
        case .request: ask(drawPrompt(model), on: host)
        case .localRequest: askLocally(on: nodeHost)
        case .pull: pull(model, on: host)
        case .pin: propose(model, isPinned: true, on: host)
        case .unpin: unpin(on: host, otherwise: model)
        case .spread: spread(model)
        case .keepAlive: keep(model, seconds: pick([0, 4, 60]), by: client(on: host))
        case .pause: setPresence(pick([.paused, .userActive]), on: nodeHost)
        case .resume: for index in hosts.indices { setPresence(.idle, on: index) }
        case .starve: starve(nodeHost, for: .seconds(pick([3, 10])))
        case .reboot: reboot(nodeHost, after: .seconds(pick([1, 5, 20])))
        case .exit: end(hosts[host].client, isOrderly: chance(percent: 70))
        case .update: update(number, on: host)
        case .delete: delete(model, on: host)
        case .memory:
            let percent: UInt64 = pick([20, 40, 60, 80, 100])
            setAvailableMemory(hosts[nodeHost].memoryByteCount / 100 * percent, on: nodeHost)
        case .device: setDeviceMemory(pick([0, 1, 3]) * Self.layerByteCount, on: nodeHost)
        case .damage: damage(nodeHost)
        case .publish: publishModels()
        case .episode: playEpisode(with: number)
        }
    }

    func onNode(_ index: Int, _ input: (inout Node, Instant, inout Outbox) -> Void) {
        if let peer = hosts[index].node, peer.isUp { act(peer, input) }
    }

    // MARK: computers

    func setPresence(_ presence: Presence, on index: Int) {
        onNode(index) { $0.setPresence(presence, at: $1, into: &$2) }
    }

    func setAvailableMemory(_ byteCount: UInt64, on index: Int) {
        guard hosts[index].settings?.memoryBudget != nil else { return }
        narrate("pc\(index) has \(byteCount >> 20) MiB available")
        hosts[index].node?.driver.availableByteCount = byteCount
        onNode(index) { $0.setAvailableMemory(byteCount, at: $1, into: &$2) }
    }

    private func setDeviceMemory(_ byteCount: UInt64, on index: Int) {
        guard hosts[index].settings?.deviceByteCount != 0 else { return }
        hosts[index].node?.driver.deviceByteCount = byteCount
        onNode(index) { $0.setDeviceMemory(byteCount, at: $1, into: &$2) }
    }

    private func starve(_ index: Int, for time: Interval) {
        onNode(index) { node, _, _ in node.setStarved(true) }
        schedule(after: time) { [unowned self] in
            onNode(index) { node, _, _ in node.setStarved(false) }
        }
    }

    func reboot(_ index: Int, after time: Interval) {
        let isOrderly = chance(percent: 50)
        if chance(percent: 50) { end(hosts[index].client, isOrderly: isOrderly) }
        end(hosts[index].node, isOrderly: isOrderly)
        schedule(after: time) { [unowned self] in boot(index) }
    }

    /// Makes a computer's disk unreadable for a moment.
    private func damage(_ index: Int) {
        guard let peer = hosts[index].node else { return }
        peer.canLoad = false
        schedule(after: .seconds(3)) { peer.canLoad = true }
        guard let model = peer.driver.loaded.keys.first else { return }
        peer.driver.unload(model)
        onNode(index) { $0.layersLost(model: model, at: $1, into: &$2) }
    }

    // MARK: models

    func keep(_ model: PieceModel, seconds: Int, by client: ScenarioPeer) {
        act(client) { $0.keep(model.digest, seconds: seconds, at: $1, into: &$2) }
    }

    func propose(_ model: PieceModel, isPinned: Bool, on index: Int) {
        let client = client(on: index)
        addStored(model, to: client)
        act(client) { _ = $0.propose(model.digest, isPinned: isPinned, at: $1, into: &$2) }
    }

    private func unpin(on index: Int, otherwise model: PieceModel) {
        let pinned = hosts[0].node?.read { $0.pins.first(where: \.isPinned)?.model }
        let found = Self.versions.joined().first { $0.digest == pinned }
        propose(found ?? model, isPinned: false, on: index)
    }

    /// Divides a model evenly among the nodes, as `bored pull --spread` does by their memory.
    func spread(_ model: PieceModel) {
        pull(model, on: 0)
        let client = client(on: 0)
        addStored(model, to: client)
        let ids = hosts.compactMap(\.node?.id)
        let count = model.signed.manifest.layerCount
        // A node may ignore the first message, if it lacks the manifest then.
        for _ in 0..<2 {
            for (index, id) in ids.enumerated() {
                let share = LayerRange(count * index / ids.count, count * (index + 1) / ids.count)
                act(client) { $0.ask(id, toServe: model.digest, share: share, at: $1, into: &$2) }
            }
            run(for: .milliseconds(200))
        }
    }

    func update(_ number: Int, on index: Int) {
        let later = Self.versions[number].drop { $0.digest != models[number].digest }.dropFirst()
        guard let next = later.first else { return }
        models[number] = next
        if scenario != .curated { pull(next, on: index % (hosts.count - 1)) }
        if listed.contains(number) { publish(listed, memoryByteLimit: nil) }
    }

    private func delete(_ model: PieceModel, on index: Int) {
        let client = client(on: index)
        hosts[index].store.delete(model.digest)
        act(client) {
            $0.askToDelete(model.digest, at: $1, into: &$2)
            $0.modelDeleted(model.digest, at: $1, into: &$2)
        }
    }

    // MARK: policies

    /// Publishes a policy or a catalog. A household's policy mostly has limits alone.
    func publishModels() {
        let count = scenario == .household ? pick([0, 0, 1]) : pick([1, 2, 2, 3])
        let numbers = Array(models.indices.shuffled(using: &dice).prefix(count))
        publish(numbers, memoryByteLimit: chance(percent: 30) ? 4 * Self.layerByteCount : nil)
    }

    func publish(_ numbers: [Int], memoryByteLimit: UInt64?) {
        guard let peer = hosts.compactMap(\.node).first(where: \.isUp) else { return }
        listed = numbers
        narrate("publishes \(numbers.map { models[$0].signed.manifest.name })")
        let sequence = now.nanoseconds
        guard scenario != .curated else {
            var catalog = CuratedCatalog()
            catalog.minimumVersion = SoftwareVersion(0, pick([1, 1, 2]), 0)
            catalog.models = numbers.map { .init(models[$0].signed, source: "owner/repository") }
            let policy = catalog.signed(sequence: sequence, by: Self.signer)
            return act(peer) { $0.publish(policy, at: $1, into: &$2) }
        }
        var rules = NodeRules()
        rules.models = numbers.map {
            .init(models[$0].digest, replicaCount: pick([nil, nil, 1, 2]))
        }
        rules.memoryByteLimit = memoryByteLimit
        rollout = rollout.advanced(to: rules, percent: pick([100, 100, 100, 50]))
        let policy = SignedPolicy(
            sequence: sequence, payment: nil, rules: rollout.encoded, fleet: Self.signer)
        act(peer) { $0.publish(policy, at: $1, into: &$2) }
    }
}
