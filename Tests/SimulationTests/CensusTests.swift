import Foundation
import MeshNode
import Primitives
import Simulation
import TestFigures
import Testing

/// Compares swarm estimates with the true values in simulated worlds. `BORED_CENSUS_WORLDS` sets
/// the number of worlds, and `BORED_CENSUS_NODES` the number of nodes in each.
@Suite(.slow) struct CensusTests {
    private static func number(_ name: String, _ standard: Int) -> Int {
        ProcessInfo.processInfo.environment[name].flatMap { Int($0) } ?? standard
    }

    /// Returns a world in which two of every five computers are in use by their owners.
    private func world(_ nodeCount: Int, seed: UInt64) -> World {
        var settings = WorldSettings(nodeCount: nodeCount, seed: seed)
        settings.isCalm = true
        settings.layerCount = 24
        settings.promptInterval = .hours(1)
        let world = World(settings)
        world.run(for: .seconds(15))
        world.occupy(perMillion: 400_000)
        world.run(for: .seconds(10))
        return world
    }

    /// Returns the names of the estimates whose interval misses the true value.
    private func misses(_ outcome: CensusOutcome, _ name: String) throws -> [String] {
        let report = try #require(outcome.report)
        let figures: [(String, Estimate?, Double)] = [
            ("nodes", report.nodeCount, Double(outcome.nodeCount)),
            ("idle", report.idleShare, outcome.idleShare),
            ("tokens", report.tokensPerSecond, outcome.tokensPerSecond),
        ]
        var missed: [String] = []
        for (figure, estimate, truth) in figures {
            let estimate = try #require(estimate)
            // Allow for rounding differences that depend on the summation order.
            let isRight = estimate.low <= truth * 1.000_001 && truth <= estimate.high * 1.000_001
            if !isRight { missed.append(figure) }
            show(
                "\(name) \(figure): \(estimate.value) (\(estimate.low) to \(estimate.high)),",
                "true \(truth)\(isRight ? "" : " MISSED")")
        }
        show("\(name): \(outcome.time.seconds) s, counted: \(report.isCounted)")
        return missed
    }

    @Test func `in a small world a client counts every node and every holder`() throws {
        let world = world(40, seed: 1)
        let outcome = world.takeCensus()
        #expect(outcome.report?.isCounted == true)
        #expect(try misses(outcome, "40 nodes") == [])
        let risks = outcome.report?.models.first?.leastHolderCounts
        #expect(risks == outcome.leastHolderCounts.map { min($0, 4) })
        #expect(world.wrong == nil)
    }

    @Test func `confidence intervals contain the true values`() throws {
        let worldCount = Self.number("BORED_CENSUS_WORLDS", 1)
        let nodeCount = Self.number("BORED_CENSUS_NODES", 150)
        var settings = CensusSettings()
        // Sample few enough keys that a client doesn't see the whole world.
        while settings.placeCount > 4, settings.placeCount * 16 > nodeCount {
            settings.placeCount /= 2
        }
        var missed: [String: Int] = [:]
        let visitorCount = 5
        for seed in 1...UInt64(worldCount) {
            let world = world(nodeCount, seed: seed)
            for visitor in 1...visitorCount {
                let outcome = world.takeCensus(settings)
                let name = "seed \(seed), visitor \(visitor)"
                for figure in try misses(outcome, name) { missed[figure, default: 0] += 1 }
                #expect(
                    outcome.report?.isCounted == false && outcome.time < .seconds(30), "\(name)")
            }
            #expect(world.wrong == nil)
        }
        show("missed of \(worldCount * visitorCount): \(missed)")
        // Each interval is expected to miss up to one time in twenty.
        for (name, count) in missed {
            #expect(count <= 1 + worldCount * visitorCount / 10, "\(name)")
        }
    }
}
