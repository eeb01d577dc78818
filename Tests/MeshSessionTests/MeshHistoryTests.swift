import MeshSession
import Platform
import Primitives
import Testing
import Wire

/// Derives events, chains and speeds from made-up reports about a model of four layers.
@Suite struct MeshHistoryTests {
    private static let model = Digest(Bytes32(Array(repeating: 9, count: 32)))
    private var history = MeshHistory()
    private var second = 0

    private static func id(_ number: UInt8) -> NodeID {
        NodeID(Bytes32(Array(repeating: number, count: 32)))
    }

    private static func node(
        _ number: UInt8, _ presence: Presence = .idle, stages: [StageActivity]? = nil
    ) -> HealthReport.NodeLine {
        var line = HealthReport.NodeLine(NodeState(id: id(number), sequence: 1), name: "n\(number)")
        line.state.presence = presence
        line.activity = stages.map { ($0, .origin) }
        return line
    }

    /// The first half of the layers if there is a next node, and otherwise the second.
    private static func stage(
        _ number: UInt64, next: UInt8? = nil, tokens: Int, origin: StageActivity.Origin = .opening,
        hasEnded: Bool = false
    ) -> StageActivity {
        var stage = StageActivity(
            number: number, model: model, layers: next == nil ? LayerRange(2, 4) : LayerRange(0, 2),
            next: next.map(id))
        (stage.tokenCount, stage.origin, stage.hasEnded) = (tokens, origin, hasEnded)
        return stage
    }

    /// Adds the report of the next second.
    private mutating func see(
        _ nodes: HealthReport.NodeLine..., silent: [UInt8] = [], isPartial: Bool = false
    ) {
        second += 1
        var report = HealthReport()
        (report.nodes, report.silentNodes, report.isPartial) = (
            nodes, silent.map(Self.id), isPartial
        )
        for index in nodes.indices { report.nodes[index].activity?.at = .origin + .seconds(second) }
        report.models = [.init(Self.model, name: "m", holderCounts: [1, 1, 1, 1])]
        history.add(report, at: WallTime(seconds: UInt64(second), day: 0, minuteOfDay: 0))
    }

    private var routes: [[String]] { history.chains.map { $0.stages.map(\.name) } }

    @Test mutating func `tells joins, leaves, silence and pauses apart`() {
        see(Self.node(1), Self.node(2), Self.node(3))
        #expect(history.events.isEmpty && history.tokensPerSecond == nil)
        see(Self.node(1, .userActive), Self.node(4), silent: [2])
        see(Self.node(1), Self.node(4), silent: [2])
        #expect(history.events.map(\.name) == ["n2", "n3", "n1", "n4", "n1"])
        #expect(
            history.events.map(\.kind) == [
                .fellSilent, .left, .paused(.userActive), .joined, .resumed,
            ])
    }

    @Test mutating func `a node that drifts through a partial view neither joins nor leaves`() {
        see(Self.node(1), Self.node(2), isPartial: true)
        see(Self.node(3), silent: [2], isPartial: true)
        #expect(history.events.map(\.kind) == [.fellSilent])
    }

    @Test mutating func `counts each token once, and gives each chain its own speed`() {
        for tick in 0..<4 {
            let (slow, fast) = (100 + 10 * tick, 500 + 30 * tick)
            see(
                Self.node(
                    1,
                    stages: [
                        Self.stage(1, next: 3, tokens: slow), Self.stage(2, next: 2, tokens: fast),
                    ]),
                Self.node(2, stages: [Self.stage(7, tokens: fast)]),
                Self.node(3, stages: [Self.stage(7, tokens: slow)]))
        }
        #expect(history.rates == [0, 40, 40, 40] && history.tokensPerSecond == 40)
        #expect(routes == [["n1", "n3"], ["n1", "n2"]])
        #expect(history.chains.map(\.phase) == [10, 30].map { .responding(tokensPerSecond: $0) })
    }

    @Test mutating func `counts a response that begins and ends between two reports, once`() {
        see(Self.node(1, stages: []), Self.node(2, stages: []))
        for _ in 0..<2 {
            see(
                Self.node(1, stages: [Self.stage(1, next: 2, tokens: 25, hasEnded: true)]),
                Self.node(2, stages: [Self.stage(1, tokens: 25, hasEnded: true)]))
        }
        #expect(history.rates == [0, 25, 0])
        #expect(routes == [["n1", "n2"]] && history.chains.map(\.phase) == [.ended])
    }

    @Test mutating func `reports a failover once, and follows the repaired chain`() {
        see(
            Self.node(1, stages: [Self.stage(1, next: 2, tokens: 0)]),
            Self.node(2, stages: [Self.stage(1, tokens: 0)]), Self.node(3, stages: []))
        #expect(history.chains.map(\.phase) == [.readingPrompt])
        for tokens in [5, 9, 13] {
            see(
                Self.node(1, stages: [Self.stage(1, next: 3, tokens: tokens)]),
                Self.node(3, stages: [Self.stage(1, tokens: tokens, origin: .failover)]),
                Self.node(tokens < 13 ? 2 : 4), silent: tokens < 13 ? [] : [2], isPartial: true)
        }
        let takeover = MeshHistory.Event.Kind.tookOver(
            LayerRange(2, 4), model: "m", isFailover: true)
        #expect(history.events.map(\.kind) == [.fellSilent, takeover])
        #expect(routes == [["n1", "n3"]])
    }

    @Test mutating func `keeps a bounded past`() {
        for tick in 0..<500 { see(Self.node(1, tick % 2 == 0 ? .idle : .paused, stages: [])) }
        #expect(history.events.count == 100 && history.rates.count == 120)
    }
}
