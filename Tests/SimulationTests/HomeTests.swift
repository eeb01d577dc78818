import MeshNode
import Primitives
import Simulation
import TestFigures
import Testing

/// Simulates home networks that share a model too large for any one machine, with real layer sizes.
@Suite struct HomeTests {
    /// Uses 10 Gbit/s links, which behave like a gigabit network but finish ten times as fast.
    private func home(
        _ name: String, gibibytes: [Int], seed: UInt64, isHousehold: Bool = true
    ) throws -> (HomeReport, ModelSize, Comment) {
        let size = try #require(ModelSize.known.first { $0.name == name })
        var settings = WorldSettings(nodeCount: gibibytes.count, seed: seed)
        (settings.size, settings.isHousehold) = (size, isHousehold)
        settings.memoryByteCounts = gibibytes.map { UInt64($0) << 30 }
        settings.lineBytesPerSecond = 1_250_000_000
        settings.promptInterval = .seconds(2)
        let report = World(settings).runHome()
        let memory = gibibytes.map(\.description).joined(separator: ",")
        let command =
            "bored simulate --like \(name) --nodes \(gibibytes.count) --memory \(memory) "
            + "--line 10000 --seed \(seed)"
        show(
            "home: \(name), \(memory) GiB, seed \(seed): answer after",
            "\(report.answeredAfter?.milliseconds ?? 0) ms, \(report.moveCount) choices,",
            "\(report.fetchedByteCount / 1_000_000_000) GB fetched")
        return (report, size, isHousehold ? "repeat with: \(command)" : "seed \(seed)")
    }

    @Test(.slow, arguments: ["glm-4.5-air", "gpt-oss-120b"], [1, 2] as [UInt64])
    func `four machines serve a model that needs their combined memory`(
        name: String, seed: UInt64
    ) throws {
        let (report, _, command) = try home(name, gibibytes: [15, 15, 15, 15], seed: seed)
        #expect(report.answeredAfter != nil, command)
        #expect(report.shares.allSatisfy { $0.usedByteCount <= $0.lentByteCount }, command)
    }

    @Test(.slow, arguments: [1, 2, 3] as [UInt64])
    func `redundant copies wait until the model can serve a request`(seed: UInt64) throws {
        let memory = Array(repeating: 21, count: 8)
        let (report, size, command) = try home(
            "glm-4.5-air", gibibytes: memory, seed: seed, isHousehold: false)
        // Three copies would fit, but all come over one link. Allow for overlapping layer ranges.
        #expect(report.answeredAfter != nil, command)
        #expect(report.fetchedByteCount < size.byteCount * 3 / 2, command)
    }

    @Test(
        .slow,
        arguments: [
            ("llama-3.3-70b", [11, 22, 5, 11]), ("deepseek-v3", [90, 90, 90, 45, 45, 22]),
        ])
    func `a household copies each layer once, although its client stores them all`(
        name: String, memory: [Int]
    ) throws {
        let (report, size, command) = try home(name, gibibytes: memory, seed: 1)
        #expect(report.answeredAfter != nil, command)
        #expect(
            report.shares.reduce(0) { $0 + $1.layers.count } == size.layerByteCounts.count, command)
        #expect(
            report.fetchedByteCount
                == report.shares.dropFirst().reduce(0) { $0 + $1.usedByteCount }, command)
    }

    @Test func `an oversized model is reported with the memory it lacks`() throws {
        let (report, size, command) = try home("glm-4.5-air", gibibytes: [14, 14, 14, 14], seed: 1)
        // Total memory exceeds the model's size, but each node's remainder is under a layer.
        let shortage = try #require(report.shortage, command)
        #expect(shortage.lentByteCount > size.byteCount)
        #expect(shortage.nodeCount == 4)
        #expect((1_316_000_000...1_317_000_000).contains(shortage.missingByteCount), command)
    }
}
