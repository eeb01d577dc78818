import Commands
import MeshSession
import Platform
import Primitives
import Testing
import Wire

/// Draws made-up meshes.
@Suite struct HealthScreenTests {
    private typealias Node = (name: String, model: Int, layers: LayerRange)
    private static let plain = ScreenLine.Style(hasColor: false, hasUnicode: true)

    private static func bytes(_ number: Int) -> Bytes32 {
        Bytes32([UInt8(number >> 8), UInt8(number & 255)] + Array(repeating: 1, count: 30))
    }

    private static func report(_ nodes: [Node], layerCounts: [Int]) -> HealthReport {
        var report = HealthReport()
        report.nodes = nodes.enumerated().map { index, node in
            var state = NodeState(id: NodeID(bytes(index)), sequence: 1)
            state.holdings = [
                Holding(
                    model: Digest(bytes(node.model)), layers: node.layers,
                    layerCount: layerCounts[node.model], hasEnds: true)
            ]
            return HealthReport.NodeLine(state, name: node.name)
        }
        report.models = layerCounts.enumerated().map { model, count in
            let holders = (0..<count).map { layer in
                nodes.count { $0.model == model && $0.layers.contains(layer) }
            }
            return .init(Digest(bytes(model)), name: "model-\(model)", holderCounts: holders)
        }
        return report
    }

    /// A watch of a thousand nodes with awkward names, which all join at once and run a request.
    private static func crowd(layerCounts: [Int]) -> HealthScreen {
        let names = [
            "desk", "書斎のコンピューター", String(repeating: "long-", count: 12), "e\u{301}\u{202E}🙂",
            "\u{1B}[2J\n\t\u{9B}",
        ]
        var random = SeededRandom(seed: 1)
        let nodes = (0..<1_000).map { index -> Node in
            let model = index % layerCounts.count
            let lower = random.below(layerCounts[model])
            let upper = lower + 1 + random.below(layerCounts[model] - lower)
            return (names[random.below(names.count)] + "\(index)", model, LayerRange(lower, upper))
        }
        var report = report(nodes, layerCounts: layerCounts)
        for index in 0..<64 {
            let holding = report.nodes[index].state.holdings[0]
            let stage = StageActivity(number: 1, model: holding.model, layers: holding.layers)
            report.nodes[index].activity = ([stage], .origin)
        }
        var history = MeshHistory()
        for each in [HealthReport(), report] {
            history.add(each, at: WallTime(seconds: 0, day: 0, minuteOfDay: 0))
        }
        var screen = HealthScreen(report)
        screen.history = history
        return screen
    }

    private func text(_ screen: HealthScreen, _ width: Int = 80, _ height: Int = 24) -> [String] {
        screen.lines(width: width, height: height).map { $0.text(Self.plain) }
    }

    @Test func `aligns bars, single holders and gaps under the axis`() {
        let nodes: [Node] = [("desk", 0, LayerRange(0, 2)), ("attic", 0, LayerRange(1, 3))]
        let screen = HealthScreen(Self.report(nodes, layerCounts: [4]))
        #expect(
            text(screen, 52)[2...6] == [
                "model-0  4 layers · layer 3 is missing",
                "  layer     0     1     2     3",
                "  desk      ━━━━━━━━━━━━              0-1",
                "  attic           ━━━━━━━━━━━━        1-2",
                "  holders   □□□□□□■■■■■■□□□□□□××××××  0 to 2 each",
            ])
    }

    @Test(arguments: [0, 1, 62, 125])
    func `shows a gap of one layer where layers outnumber columns`(gap: Int) {
        let nodes: [Node] = [("a", 0, LayerRange(0, gap)), ("b", 0, LayerRange(gap + 1, 126))]
        let lines = text(HealthScreen(Self.report(nodes, layerCounts: [126])))
        #expect(lines.first { $0.contains(" each") }?.count { $0 == "×" } == 1)
    }

    @Test func `a model that the next request loads has no gap`() {
        var screen = HealthScreen(Self.report([("desk", 0, LayerRange(0, 0))], layerCounts: [4]))
        screen.restingModels = [.init(Digest(Self.bytes(0)), name: "model-0", explanation: "later")]
        let lines = text(screen)
        #expect(lines.contains("model-0  later") && !lines.dropLast().joined().contains("×"))
    }

    @Test(arguments: [[1], [126], [36, 1, 7], Array(stride(from: 1, through: 126, by: 3))])
    func `a thousand nodes fit any window, and no name reaches the terminal as a code`(
        layerCounts: [Int]
    ) {
        let screen = Self.crowd(layerCounts: layerCounts)
        for (width, height) in [(80, 24), (160, 50), (40, 10), (136, 5), (1, 1)] {
            let lines = screen.lines(width: width, height: height)
            #expect(lines.count == height)
            // In this style, each column is one byte.
            let ascii = lines.map { $0.text(.init(hasColor: false, hasUnicode: false)).utf8 }
            #expect(
                ascii.allSatisfy { $0.count <= width && $0.allSatisfy { $0 >= 32 && $0 < 127 } })
            let text = lines.map { $0.text(Self.plain) }.joined(separator: "\n")
            #expect(
                !text.unicodeScalars.contains { "\u{1B}\u{9B}\u{202E}".unicodeScalars.contains($0) }
            )
            guard height >= 24 else { continue }
            for part in ["model-", " each", " ready", "Recent", "1000 nodes joined", "q quits"] {
                #expect(text.contains(part), "\(text)")
            }
        }
    }

    @Test func `counts the nodes and models that it leaves out`() throws {
        let lines = text(Self.crowd(layerCounts: Array(repeating: 8, count: 40)))
        let nodeCount = lines.count { $0.contains(" MiB") }
        let modelCount = lines.count { $0.hasPrefix("model-") }
        #expect(lines.contains { $0.hasPrefix("  and \(1_000 - nodeCount) more: ") }, "\(lines)")
        #expect(lines.contains("and \(40 - modelCount) more models"), "\(lines)")
    }
}
