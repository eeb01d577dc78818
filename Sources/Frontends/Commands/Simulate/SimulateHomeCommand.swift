import Circle
import JSON
import MeshNode
import Primitives
import Simulation
import TextInput

/// `bored simulate --like MODEL`: simulates home computers that share a model with realistic layer
/// sizes.
enum SimulateHomeCommand {
    static let options: [OptionSpecification] = [
        .init(
            .like, .value("MODEL"),
            "simulate home computers sharing a large model until the first response: "
                + names),
        .init(
            .memory, .value("GIB"),
            "with --like, GiB per node; a list such as 8,14,22 is assigned in rotation",
            standard: "15"),
        .init(
            .line, .value("MBIT"), "with --like, each node's link speed in Mbit/s",
            standard: "1000"),
    ]

    private static var names: String {
        ModelSize.known.map(\.name).joined(separator: ", ")
    }

    static func run(_ settings: Settings) throws -> Int32 {
        let first = try settings.seed(.seed) ?? 1
        let count = try settings.integer(.seeds, in: 1...1_000_000) ?? 1
        var exitCode: Int32 = 0
        for offset in 0..<count {
            let world = try worldSettings(settings, seed: first &+ UInt64(offset))
            if !settings.wantsJSON {
                Console.line(SimulateCommand.repeatCommand(settings, seed: world.seed))
            }
            let report = World(world).runHome()
            print(report, world, settings)
            exitCode = max(exitCode, report.exitCode)
        }
        return exitCode
    }

    private static func worldSettings(_ settings: Settings, seed: UInt64) throws -> WorldSettings {
        let name = (settings.string(.like) ?? "").lowercased()
        guard let size = ModelSize.known.first(where: { $0.name == name }) else {
            throw UsageError("--like takes one of \(names), not '\(name)'.")
        }
        let nodeCount = try settings.integer(.nodes, in: 2...1_000) ?? 4
        var world = WorldSettings(nodeCount: nodeCount, seed: seed)
        world.size = size
        world.isHousehold = nodeCount <= Limits.inventoryNodeCount
        world.promptInterval = .seconds(5)
        world.memoryByteCounts = try (settings.string(.memory) ?? "")
            .split(separator: ",", omittingEmptySubsequences: false).map(byteCount)
        let line = try settings.number(.line, in: 1...1_000_000) ?? 1_000
        world.lineBytesPerSecond = Int(line * 125_000)
        return world
    }

    /// Parses a size in GiB, such as `15` or `7.5`, or with a unit, such as `15G` or `512M`.
    private static func byteCount(_ word: Substring) throws(UsageError) -> UInt64 {
        guard let count = parseByteCount(String(word), usualUnit: "g"),
            (100_000_000...100_000_000_000_000).contains(count)
        else { throw UsageError("--memory takes GiB such as 8 or 8,14,22, not '\(word)'.") }
        return UInt64(count)
    }

    private static func print(_ report: HomeReport, _ world: WorldSettings, _ settings: Settings) {
        guard !settings.wantsJSON else { return Console.line(object(report, world).text) }
        let lent = report.shares.reduce(0) { $0 + $1.lentByteCount }
        let model = world.size.map { "\($0.name) has \(size($0.byteCount)) of layers" } ?? ""
        Console.sentence(
            "  \(model); \(world.nodeCount) nodes offer \(size(lent)): \(words(report)); digest "
                + String(report.digest, radix: 16))
        guard report.shortage == nil, world.nodeCount <= 50 else { return }
        for (index, share) in report.shares.enumerated() {
            let layers = share.layers.isEmpty ? "no layers" : "layers \(share.layers.inclusiveText)"
            Console.sentence(
                "  node \(index): \(layers), \(size(share.usedByteCount)) of "
                    + size(share.lentByteCount))
        }
    }

    private static func words(_ report: HomeReport) -> String {
        if let fault = report.fault { return "wrong: \(fault)" }
        if let shortage = report.shortage {
            return "too large by \(size(shortage.missingByteCount)) (a node holds whole layers "
                + "only)"
        }
        guard let answered = report.answeredAfter else { return "no response in time" }
        return "first response after \(decimal(answered.seconds / 60, 1)) minutes, with "
            + "\(size(report.fetchedByteCount)) fetched"
    }

    private static func object(_ report: HomeReport, _ world: WorldSettings) -> JSONLine {
        var line = JSONLine()
        line.add("seed", raw: String(world.seed))
        line.add("digest", String(report.digest, radix: 16))
        line.add("fault", raw: report.fault.map { JSONText.quoted($0) } ?? "null")
        line.add(
            "answerSeconds", raw: report.answeredAfter.map { decimal($0.seconds, 1) } ?? "null")
        line.add(
            "coveredSeconds", raw: report.coveredAfter.map { decimal($0.seconds, 1) } ?? "null")
        line.add("missingBytes", raw: String(report.shortage?.missingByteCount ?? 0))
        line.add("fetchedBytes", raw: String(report.fetchedByteCount))
        line.add("placementMoves", report.moveCount)
        line.add(
            "nodes",
            report.shares.map { share in
                var node = JSONLine()
                node.add("layers", [share.layers.lower, share.layers.upper])
                node.add("usedBytes", raw: String(share.usedByteCount))
                node.add("lentBytes", raw: String(share.lentByteCount))
                return node
            })
        return line
    }
}
