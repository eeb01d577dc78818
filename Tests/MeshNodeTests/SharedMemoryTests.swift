import Identity
import MeshNode
import Pieces
import Pipelines
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

/// Three whole nodes that serve several models, and a client. All pieces are on every disk.
private final class Household {
    /// 600 MiB of layers.
    static let large = model("large", layerCount: 32, layerByteCount: 19_668_480)
    /// 203 MiB of layers.
    static let small = model("small", layerCount: 30, layerByteCount: 7_082_496)

    let network = DiskNetwork([])
    private var client = 0

    static func model(_ name: String, layerCount: Int, layerByteCount: UInt64) -> SignedManifest {
        let pieces = (0...layerCount).map {
            PieceEntry(
                byteCount: layerByteCount,
                root: Digest.of(Array(name.utf8) + [UInt8($0)], for: .chunk))
        }
        let manifest = ModelManifest(
            name: name, license: "", layerCount: layerCount, hiddenSize: 4, shape: [],
            pieces: pieces)
        return SignedManifest(manifest, keys: .seeded(99, suite: .simulated))
    }

    init(_ models: [SignedManifest] = [large, small], mebibytes: UInt64, seed: UInt64) {
        network.seed = seed * 10
        network.loadTime = .milliseconds([50, 300, 700][Int(seed % 3)])
        network.link = SimulatedLink(latency: .milliseconds(seed % 2 == 0 ? 40 : 1))
        for index in 0..<4 {
            client = network.add {
                $0.memoryByteCount = mebibytes << 20
                if index == 3 { $0.flags.insert(.transient) }
            }
            for model in models {
                network.act(index) { node, now, outbox in
                    node.addModel(
                        model, pieces: model.manifest.pieces.map { _ in .complete },
                        isServed: index < 3, at: now, into: &outbox)
                }
            }
        }
    }

    var moveCount: Int { network.nodes.reduce(0) { $0 + $1.node.placementMoveCount } }

    func windows(of model: SignedManifest) -> [LayerRange] {
        network.nodes.compactMap { $0.node.ownState.holding(of: model.manifest.digest)?.layers }
    }

    func isComplete(_ model: SignedManifest) -> Bool {
        Set(windows(of: model).flatMap(\.range)).count == model.manifest.layerCount
    }

    /// Opens a request with the default timeout.
    func ask(_ model: SignedManifest) -> RequestID {
        var request = RequestID(entry: network.nodes[client].node.id, number: 0)
        network.act(client) { node, now, outbox in
            request = node.openRequest(
                model: model.manifest.digest, positionLimit: 16, patience: .seconds(15), at: now,
                into: &outbox)
        }
        return request
    }

    func isOpen(_ request: RequestID) -> Bool { network.nodes[client].opened[request] != nil }
    func end(of request: RequestID) -> RequestEnd? { network.nodes[client].ended[request] }

    func close(_ request: RequestID) {
        network.act(client) { node, now, outbox in
            node.closeRequest(request, at: now, into: &outbox)
        }
    }

    /// Runs each request for half a second once it has a chain. Returns whether all got one.
    func answer(_ requests: [RequestID]) -> Bool {
        var waiting = requests
        while !waiting.isEmpty {
            let time = network.run(atMost: .seconds(16)) { waiting.contains(where: isOpen) }
            guard let time, let index = waiting.firstIndex(where: isOpen) else { return false }
            show("shared memory: a chain after \(time.milliseconds) ms")
            network.run(for: .milliseconds(500))
            close(waiting.remove(at: index))
        }
        return true
    }

    /// Whether no node changes its layers any more, after some time to settle.
    func comesToRest() -> Bool {
        network.run(for: .seconds(15))
        let count = moveCount
        network.run(for: .seconds(35))
        return moveCount == count
    }
}

/// Tests how nodes divide their memory among models that compete for it.
@Suite struct SharedMemoryTests {
    private let large = Household.large
    private let small = Household.small
    private static let seeds = Array(UInt64(1)...4)

    @Test(.slow, arguments: seeds)
    func `missing layers come before another model's second copies`(seed: UInt64) {
        let home = Household(mebibytes: 330, seed: seed)
        var wasComplete = false
        let time = home.network.run(atMost: .seconds(30)) {
            #expect(!wasComplete || home.isComplete(small))
            wasComplete = home.isComplete(small)
            return wasComplete && home.isComplete(large)
        }
        show("shared memory: both models after \(time?.milliseconds ?? 0) ms")
        #expect(time != nil && home.comesToRest())
        let count = home.moveCount
        #expect(home.answer([home.ask(large), home.ask(small)]) && home.moveCount == count)
    }

    @Test(.slow, arguments: seeds)
    func `the requested model replaces the other, and back`(seed: UInt64) {
        let home = Household(mebibytes: 230, seed: seed)
        home.network.run(for: .seconds(5))
        for model in [large, small, large, small] { #expect(home.answer([home.ask(model)])) }
        #expect(home.comesToRest() && home.isComplete(small))
        show("shared memory: \(home.moveCount) moves")
    }

    @Test(
        .slow,
        arguments: zip(seeds, [0, 0, 1_000, 2_000]))
    func `requests for two models at once are answered in turn`(seed: UInt64, lag: Int) {
        let home = Household(mebibytes: 230, seed: seed)
        home.network.run(for: .seconds(5))
        for (first, second) in [(large, small), (small, large)] {
            let request = home.ask(first)
            home.network.run(for: .milliseconds(lag))
            #expect(home.answer([request, home.ask(second)]))
        }
    }

    @Test func `a running request keeps its layers, and the other is told why it waits`() {
        let home = Household(mebibytes: 230, seed: 1)
        home.network.run(for: .seconds(5))
        let running = home.ask(large)
        #expect(home.network.run(for: .seconds(15)) { home.isOpen(running) })
        let (before, waiting) = (home.windows(of: large), home.ask(small))
        home.network.run(for: .seconds(16))
        #expect(home.windows(of: large) == before)
        #expect(home.end(of: running) == nil && home.end(of: waiting) == .memoryInUse)
        home.close(running)
        #expect(home.answer([home.ask(small)]))
    }

    @Test func `a model that can never fit replaces nothing, and is told all that is offered`() {
        let home = Household(mebibytes: 150, seed: 1)
        home.network.run(for: .seconds(20))
        let request = home.ask(large)
        #expect(!home.network.run(for: .seconds(16)) { !home.isComplete(small) })
        guard case .modelTooLarge(let shortage) = home.end(of: request) else {
            Issue.record("the request ended with \(String(describing: home.end(of: request)))")
            return
        }
        #expect(shortage.lentByteCount == 450 << 20 && shortage.nodeCount == 3)
    }

    @Test(.slow, arguments: seeds)
    func `of three models the least recently used one gives way`(seed: UInt64) {
        let models = ["a", "b", "c"].map {
            Household.model($0, layerCount: 6, layerByteCount: 10 << 20)
        }
        let home = Household(models, mebibytes: 45, seed: seed)
        home.network.run(for: .seconds(5))
        var last: SignedManifest?
        for (turn, index) in [0, 1, 2, 1, 0, 2].enumerated() {
            #expect(home.answer([home.ask(models[index])]))
            home.network.run(for: .seconds(8))
            if let last { #expect(home.isComplete(last), "turn \(turn)") }
            last = models[index]
        }
    }
}
