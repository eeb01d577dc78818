import Circle
import Identity
import MeshNode
import Pieces
import Pipelines
import Placement
import Policies
import Primitives
import Sessions
import Simulation
import TestNetwork
import Wire

/// A kind of mesh whose computers, models and events are drawn from a seed.
package enum Scenario: String, CaseIterable, Sendable {
    case household
    /// An operator's fleet, whose policy lists the models.
    case fleet
    case curated
    /// An open swarm in which all computers but the last share a circle's secret.
    case circle

    package func trace(seed: UInt64) -> Trace { ScenarioRun(self, seed: seed).play() }
}

/// A process on one of a scenario's computers: its node, or a client.
final class ScenarioPeer: Peer {
    var host = 0
    /// The last announcement and the last public facts that the trace has.
    var announced = (sequence: UInt64.zero, text: "")
    var facts = ""

    var name: String { (read { $0.isTransient } ? "client" : "pc") + String(host) }
}

/// One of a scenario's computers. Its node and its client share the store.
final class ScenarioHost {
    let store = MemoryStore(
        ScenarioRun.versions.flatMap { $0 } + ScenarioRun.crowd, skipsWholeChunks: true)
    var memoryByteCount: UInt64 = 0
    /// Nil on a computer without a node.
    var settings: NodeSettings?
    /// The models that the node's configuration lists.
    var configured: [PieceModel] = []
    /// What each name means in the store.
    var records = OrderedTable<String, ModelRecord>()
    var node: ScenarioPeer?
    var client: ScenarioPeer?
    var isFetchingFromHub = false
}

/// One run of a scenario. It uses only what `Node` offers to any driver, so that the traces of two
/// commits can be compared however much its inside has changed.
final class ScenarioRun: PeerNetwork<ScenarioPeer> {
    /// Three versions of each model. A layer has just over 1 MiB, the unit of announced memory.
    static let versions = [("ant", 2), ("bee", 3), ("cat", 4), ("dog", 7), ("elk", 13)].map {
        name, count in
        (0..<3).map {
            PieceModel(
                name: name, layerCount: count, wholeChunkCount: 4, lastByteCount: 16,
                version: UInt8($0))
        }
    }
    /// As many small models as a node has at a time.
    static let crowd = (0..<Limits.modelsPerNode).map {
        PieceModel(name: "fly\($0)", layerCount: 2, wholeChunkCount: 4, lastByteCount: 16)
    }
    static let layerByteCount: UInt64 = 1 << 20 + 16
    static let signer = NodeKeys.seeded(90_000, suite: .simulated)

    let scenario: Scenario
    var trace = Trace()
    /// Draws the events. The network has its own generator, so they don't depend on the traffic.
    var dice: SeededRandom
    var hosts: [ScenarioHost] = []
    /// The latest version of each model.
    var models = ScenarioRun.versions.map { $0[0] }
    /// The models of the policy or the catalog, as indices of `models`.
    var listed: [Int] = []
    var rollout = Rollout()
    var prompts: [ScenarioPrompt] = []
    /// The size from which a household lays a model out.
    private var largeModelByteCount: UInt64 = 0
    private let seed: UInt64

    init(_ scenario: Scenario, seed: UInt64) {
        self.scenario = scenario
        self.seed = seed
        dice = SeededRandom(seed: seed)
        super.init(seed: ~seed)
        link = SimulatedLink(latency: .milliseconds(pick([1, 1, 15])), jitter: .microseconds(300))
        loadTime = .milliseconds(pick([20, 300, 1_500]))
        pieceTime = .milliseconds(pick([10, 400, 1_200]))
        layerTime = .milliseconds(5)
        largeModelByteCount = pick([0, 4, 7, 7]) * Self.layerByteCount
        filter = { [unowned self] packet in
            let text = "sends \(packet.to) \(packet.bytes.count) \(Trace.hash(packet.bytes))"
            trace.add(text, by: node(at: packet.from)?.name ?? "?", at: now)
            return true
        }
    }

    func pick<Value>(_ values: [Value]) -> Value { values[dice.below(values.count)] }
    func chance(percent: Int) -> Bool { dice.below(100) < percent }
    func narrate(_ text: String) { trace.add(text, by: "*", at: now) }

    func play() -> Trace {
        let nodeCount = pick([2, 3, 3])
        for index in 0...nodeCount {
            addHost(hasNode: index < nodeCount, isLast: index == nodeCount - 1)
        }
        for model in models where scenario != .curated && chance(percent: 90) { pull(model, on: 0) }
        for index in 0..<nodeCount { boot(index) }
        look()
        if scenario == .fleet || scenario == .curated { publishModels() }
        run(for: .seconds(2))
        for _ in 0..<12 {
            drawEvent()
            run(for: .milliseconds(pick([100, 700, 1_500, 3_000, 6_000])))
        }
        recover()
        return trace
    }

    /// Ends all troubles. A request for the smallest model must then succeed.
    private func recover() {
        narrate("recovers")
        for (index, host) in hosts.enumerated() where host.settings != nil {
            boot(index)
            host.node?.canLoad = true
            setPresence(.idle, on: index)
            setAvailableMemory(host.memoryByteCount, on: index)
        }
        finishPrompts()
        // Pinned models may take all of the memory, which is final.
        let pins = hosts[0].node?.read { $0.pins.filter(\.isPinned).map(\.model) } ?? []
        for model in Self.versions.joined() where pins.contains(model.digest) {
            propose(model, isPinned: false, on: 0)
            run(for: .seconds(1))
        }
        if scenario != .curated { pull(models[0], on: 0) }
        if !listed.isEmpty { publish([0], memoryByteLimit: nil) }
        let answeredCount = trace.answeredCount
        for _ in 0..<6 where trace.answeredCount == answeredCount {
            ask(ScenarioPrompt(models[0], stepCount: 1), on: 0)
            finishPrompts()
        }
        if trace.answeredCount == answeredCount {
            trace.add(violation: "no request succeeds after the recovery", by: "*", at: now)
        }
    }

    // MARK: computers

    private func addHost(hasNode: Bool, isLast: Bool) {
        let host = ScenarioHost()
        host.memoryByteCount = pick([7, 9, 12, 12, 20]) * Self.layerByteCount
        hosts.append(host)
        guard hasNode else { return }
        var settings = commonSettings()
        settings.memoryByteCount = MemoryBudget.ceiling(of: host.memoryByteCount)
        if chance(percent: 85) {
            settings.memoryBudget = MemoryBudget(
                total: host.memoryByteCount, available: host.memoryByteCount,
                ceiling: settings.memoryByteCount)
        }
        settings.weightsPerSecond = pick([100, 100, 800]) * Self.layerByteCount
        settings.cacheByteCount = 1 << 20
        settings.ownerKeepTime = .seconds(pick([8, 30, 600]))
        settings.circle.name = "pc\(hosts.count - 1)"
        settings.circle.servesDuring = chance(percent: 30) ? [.userActive] : []
        settings.circle.takesModels = !isLast || chance(percent: 90)
        // An older node knows neither shares nor inventories.
        let isOlder = isLast && chance(percent: 20)
        settings.circle.takesLayers = !isOlder
        settings.circle.hasInventory = !isOlder
        settings.restoresPrefixes = !isOlder
        if isOlder { settings.software = SoftwareVersion(0, 1, 0) }
        if isLast, scenario == .circle { settings.circle.key = nil }
        if chance(percent: 10) { settings.layerLimit = 3 }
        if chance(percent: 10) { settings.deviceByteCount = 3 * Self.layerByteCount }
        if chance(percent: scenario == .curated ? 50 : 10) {
            settings.diskByteLimit = pick([6, 10, 16]) * Self.layerByteCount
        }
        if scenario != .curated, chance(percent: scenario == .circle ? 60 : 15) {
            host.configured = [pick(models)]
            pull(host.configured[0], on: hosts.count - 1)
        }
        host.settings = settings
        narrate("pc\(hosts.count - 1) offers \(settings.memoryByteCount >> 20) MiB")
    }

    private func commonSettings() -> NodeSettings {
        var settings = NodeSettings(swarm: SwarmKey(name: "trace"), firstSequence: 0)
        settings.suite = .simulated
        settings.puzzleBitCount = 0
        settings.sessions.puzzleBitCount = 0
        settings.software = SoftwareVersion(0, 2, 0)
        settings.placement.largeModelByteCount = largeModelByteCount
        settings.placement.returnTime = .seconds(15)
        settings.circle.isHome = scenario == .household
        switch scenario {
        case .household, .fleet: settings.circle.key = .fleet
        case .circle: settings.circle.key = .secret(Array(repeating: 7, count: CircleKey.byteCount))
        case .curated: settings.curatedSwarm = CuratedSwarm(curator: Self.signer.signingKey)
        }
        return settings
    }

    private func makeNode(_ settings: NodeSettings, number: Int, at address: PeerAddress) -> Node {
        var settings = settings
        let keys = NodeKeys.seeded(seed << 20 | UInt64(number), suite: .simulated)
        settings.firstSequence = now.since(.origin).milliseconds
        if settings.circle.key == .fleet {
            let certificate = Certificate(member: keys.id, region: "", until: 9, fleet: Self.signer)
            settings.sessions.door = FleetAdmission(
                Fleet(key: Self.signer.signingKey), certificate: certificate, member: keys,
                bearer: keys.id, calendarSeconds: 1)
        }
        var random = SeededRandom(seed: seed << 32 ^ UInt64(number) << 24 ^ settings.firstSequence)
        return Node(
            keys: keys, addresses: [address], settings: settings, entropy: Bytes32(random: &random),
            seed: random.next(), at: now)
    }

    /// Starts a computer's node, unless it is running.
    func boot(_ index: Int) {
        let host = hosts[index]
        guard let settings = host.settings, host.node?.isUp != true else { return }
        let address = PeerAddress.numbered(index + 1)
        let node = { self.makeNode(settings, number: index, at: address) }
        let peer =
            host.node
            ?? ScenarioPeer(node(), at: address, store: host.store)
        if host.node == nil { nodes.append(peer) }
        host.node = peer
        peer.host = index
        narrate("\(peer.name) starts as \(peer.id.short)")
        start(peer, as: node()) { node, now, outbox in
            for model in host.configured {
                guard let stored = host.store.find(.digest(model.digest)) else { continue }
                node.addModel(
                    stored.manifest, pieces: stored.pieces, isServed: true, at: now, into: &outbox)
            }
        }
        meetNodes(from: peer)
    }

    /// Returns a computer's client, which starts if it isn't running.
    func client(on index: Int) -> ScenarioPeer {
        let host = hosts[index]
        if let client = host.client { return client }
        var settings = commonSettings()
        settings.flags = [.transient]
        settings.runsOwnLayers = true
        settings.restoresPrefixes = true
        settings.usesHubAsClient = true
        settings.memoryByteCount = host.memoryByteCount
        var address = PeerAddress.numbered(index + 1)
        address.port += UInt16(nodes.count + 1)
        let client = ScenarioPeer(
            makeNode(settings, number: 100 + nodes.count, at: address), at: address,
            store: host.store)
        nodes.append(client)
        host.client = client
        client.host = index
        narrate("\(client.name) starts as \(client.id.short)")
        meetNodes(from: client)
        run(for: .milliseconds(150))
        return client
    }

    private func meetNodes(from peer: ScenarioPeer) {
        let addresses = hosts.compactMap(\.node).filter { $0 !== peer }.map(\.address)
        act(peer) { $0.meet(addresses, at: $1, into: &$2) }
    }

    /// Ends a process, which says goodbye unless it crashes.
    func end(_ peer: ScenarioPeer?, isOrderly: Bool) {
        guard let peer, peer.isUp else { return }
        narrate("\(peer.name) \(isOrderly ? "stops" : "crashes")")
        if isOrderly { act(peer) { $0.leave(at: $1, into: &$2) } }
        stop(peer)
        prompts.removeAll { $0.client === peer }
        if hosts[peer.host].client === peer { hosts[peer.host].client = nil }
    }

    // MARK: the trace

    override func observe(_ effect: NodeEffect, on peer: ScenarioPeer) {
        trace.add(effect.traceText, by: peer.name, at: now)
        guard case .event(let event) = effect, peer === hosts[peer.host].client else { return }
        schedule(after: .zero) { [unowned self] in handle(event, of: peer) }
    }

    override func didAct(_ peer: ScenarioPeer) {
        let state = peer.read { $0.ownState }
        guard state.sequence != peer.announced.sequence else { return }
        let text = state.traceText
        if text != peer.announced.text { trace.add(text, by: peer.name, at: now) }
        peer.announced = (state.sequence, text)
    }

    override func report(violation: String, on peer: ScenarioPeer) {
        trace.add(violation: violation, by: peer.name, at: now)
    }
}
