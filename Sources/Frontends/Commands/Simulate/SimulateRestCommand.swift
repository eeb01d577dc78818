import JSON
import Primitives
import Simulation

/// `bored simulate --rest`: measures the background traffic of a swarm with no requests.
enum SimulateRestCommand {
    static func run(_ settings: Settings) throws -> Int32 {
        let first = try settings.seed(.seed) ?? 1
        let count = try settings.integer(.seeds, in: 1...1_000_000) ?? 1
        for offset in 0..<count {
            let world = try SimulateCommand.worldSettings(settings, seed: first &+ UInt64(offset))
            var rest = IdleSettings(nodeCount: world.nodeCount, seed: world.seed)
            rest.world.layerCount = world.layerCount
            rest.world.usesRealCurves = world.usesRealCurves
            rest.world.activeViewCount = world.activeViewCount
            rest.world.neighbourhoodCount = world.neighbourhoodCount
            rest.world.isInternet = settings.flag(.internet)
            rest.world.hasAccessLinks = !settings.flag(.idealLinks)
            rest.meteredPercent = try settings.integer(.metered, in: 0...100) ?? 25
            if !settings.wantsJSON {
                Console.line(SimulateCommand.repeatCommand(settings, seed: world.seed))
            }
            print(World.rest(rest), seed: world.seed, settings)
        }
        return 0
    }

    private static func print(_ report: IdleReport, seed: UInt64, _ settings: Settings) {
        let kinds = [("unmetered", report.unmetered), ("metered", report.metered)]
        guard settings.wantsJSON else {
            for (name, figures) in kinds where figures.nodeCount > 0 {
                Console.sentence("  \(figures.nodeCount) \(name): \(words(figures))")
            }
            if report.statesLost > 0 {
                Console.sentence("  live nodes wrongly declared dead: \(report.statesLost)")
            }
            return
        }
        var line = JSONLine()
        line.add("seed", raw: String(seed))
        for (name, figures) in kinds { line.add(name, object(figures)) }
        line.add("statesLost", report.statesLost)
        Console.line(line.text)
    }

    private static func words(_ figures: IdleFigures) -> String {
        let shares = figures.sentPerSecond.filter { $0.bytesPerSecond >= 0.05 }.map {
            "\($0.name) \(decimal($0.bytesPerSecond, 1))"
        }
        return "\(decimal(figures.bytesPerSecond, 0)) B/s sent and received, "
            + "\(decimal(figures.mostBytesPerSecond, 0)) at the busiest node; "
            + "\(decimal(figures.packetsPerSecond, 2)) packets/s; "
            + "\(decimal(figures.handshakesPerHour, 0)) handshakes per hour; messages sent, "
            + "B/s: "
            + shares.joined(separator: ", ")
    }

    private static func object(_ figures: IdleFigures) -> JSONLine {
        var line = JSONLine()
        line.add("nodes", figures.nodeCount)
        line.add("bytesPerSecond", figures.bytesPerSecond)
        line.add("mostBytesPerSecond", figures.mostBytesPerSecond)
        line.add("packetsPerSecond", figures.packetsPerSecond)
        line.add("handshakesPerHour", figures.handshakesPerHour)
        for share in figures.sentPerSecond {
            line.add("\(share.name)SentPerSecond", share.bytesPerSecond)
        }
        return line
    }
}
