import Circle
import Identity
import MeshNode
import Pipelines
import Placement
import Primitives
import TestNetwork
import Testing
import Wire

/// Qwen3-4B on desktops of 8 GB, of which the system takes 1.5. All sizes are divided by 6,060,
/// which makes a layer one test piece.
@Suite struct `a prompt that needs much memory` {
    private static let scale: UInt64 = 6_060
    private let model = PieceModel(name: "qwen", layerCount: 36)
    private let network: DiskNetwork

    init() { network = DiskNetwork([model]) }

    /// Starts some computers and, on the first, which stores the model, a client.
    private func start(_ count: Int) -> Int {
        let total = 8_000_000_000 / Self.scale
        for _ in 0..<count {
            network.add {
                $0.circle.key = .fleet
                $0.circle.isHome = true
                $0.circle.takesLayers = true
                $0.weightsPerSecond = 1_000_000
                $0.memoryByteCount = MemoryBudget.ceiling(of: total)
                $0.cacheByteCount = Int($0.memoryByteCount)
                $0.memoryBudget = MemoryBudget(
                    total: total, available: 6_500_000_000 / Self.scale, ceiling: $0.memoryByteCount
                )
            }
        }
        network.nodes[0].manifests = [model.signed]
        network.nodes[0].disk = Set(model.pieces.map(\.root))
        network.run(for: .seconds(3))
        let client = network.add(on: 0) {
            $0.flags = [.transient]
            $0.circle.key = .fleet
            $0.circle.isHome = true
            $0.runsOwnLayers = true
            $0.placement.largeModelByteCount = 0
            $0.memoryByteCount = total
            $0.layerNeeds = { manifest, count, _ in
                manifest.layerPieces.map {
                    LayerNeeds(
                        byteCount: $0.byteCount, weightCount: $0.byteCount,
                        cacheByteCount: UInt64(min(count, 40_960)) * 4_096 / Self.scale)
                }
            }
        }
        network.give(model, to: client, isServed: false)
        network.run(for: .seconds(3))
        return client
    }

    /// Runs a request, and returns how many layers each stage had, or nil if it did not open.
    private func ask(_ client: Int, tokenCount: Int, isAlone: Bool = false) -> [Int]? {
        var load = RequestLoad(promptTokenCount: tokenCount)
        let local = network.nodes[0].node.id
        load.localNode = local
        var requests: [RequestID] = []
        network.act(client) {
            requests.append(
                $0.openRequest(
                    model: model.digest, positionLimit: tokenCount + 100, load: load,
                    patience: .seconds(15), allowed: isAlone ? [local] : nil, at: $1, into: &$2))
        }
        network.run(for: .seconds(40))
        network.act(client) { $0.closeRequest(requests[0], at: $1, into: &$2) }
        network.run(for: .seconds(3))
        return network.nodes[client].opened[requests[0]]?.map(\.layers.count).sorted()
    }

    private var loaded: [LayerRange?] { network.nodes.map { $0.loaded[model.digest] } }

    @Test(arguments: [true, false]) func `gets a wider layout, which stays`(isLoaded: Bool) {
        let client = start(3)
        if isLoaded { #expect(ask(client, tokenCount: 20_000) == [36]) }
        #expect(ask(client, tokenCount: 32_000) == [12, 24])
        let before = loaded
        for count in [10, 32_000, 2_000, 33_000] {
            #expect(ask(client, tokenCount: count) == [12, 24])
            #expect(loaded == before)
        }
    }

    @Test func `gets one while the first computer works only for its owner`() {
        let client = start(2)
        network.act(0) { $0.setPresence(.paused, at: $1, into: &$2) }
        #expect(ask(client, tokenCount: 10) == [36])
        #expect(ask(client, tokenCount: 32_000) == [16, 20])
        #expect(loaded[0] == LayerRange(0, 36))
    }

    @Test(arguments: [true, false], [true, false])
    func `is refused before any stage opens if no computer can help`(isAlone: Bool, isLoaded: Bool)
    {
        let client = start(1)
        if isLoaded { #expect(ask(client, tokenCount: 10, isAlone: isAlone) == [36]) }
        #expect(ask(client, tokenCount: 32_000, isAlone: isAlone) == nil)
        #expect(
            Array(network.nodes[client].ended.values) == [.promptExceedsMemory(tokenLimit: 23_861)])
        #expect(ask(client, tokenCount: 23_000, isAlone: isAlone) == [36])
    }
}
