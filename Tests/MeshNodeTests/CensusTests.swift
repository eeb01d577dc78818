import Foundation
import MeshNode
import Primitives
import TestFigures
import Testing

/// What a visitor says about swarms that are too large for real nodes, against what is true of
/// them.
/// `BORED_CENSUS_SWARMS` sets how many swarms, `BORED_CENSUS_NODES` how many nodes each has.
@Suite(.slow) struct CensusTests {
    private static func number(_ name: String, _ standard: Int) -> Int {
        ProcessInfo.processInfo.environment[name].flatMap { Int($0) } ?? standard
    }

    @Test func `the truth about a large swarm lies within what a census says of it`() throws {
        let swarmCount = Self.number("BORED_CENSUS_SWARMS", 4)
        var missed: [String: Int] = [:]
        for seed in 1...UInt64(swarmCount) {
            var settings = MadeUpSwarm.Settings()
            settings.nodeCount = Self.number("BORED_CENSUS_NODES", 20_000)
            settings.deadPerMillion = 100_000
            let swarm = MadeUpSwarm(settings, seed: seed)
            let (answer, time) = swarm.takeCensus()
            let report = try #require(answer)
            let truth = swarm.truth
            let figures: [(String, Estimate?, Double)] = [
                ("nodes", report.nodeCount, truth.nodeCount),
                ("zones", report.zoneNodeCount, truth.nodeCount),
                ("silent", report.silentShare, 0.1),
                ("idle", report.idleShare, truth.idleShare),
                ("tokens", report.tokensPerSecond, truth.tokensPerSecond),
            ]
            for (name, estimate, truth) in figures {
                let estimate = try #require(estimate)
                let isRight = (estimate.low...estimate.high).contains(truth)
                if !isRight { missed[name, default: 0] += 1 }
                show(
                    "seed \(seed) \(name): \(estimate.value) (\(estimate.low) to",
                    "\(estimate.high)), true \(truth)\(isRight ? "" : " MISSED")")
            }
            if report.isDisputed { missed["disputed", default: 0] += 1 }
            show("seed \(seed): \(time.seconds) s, \(swarm.trafficByteCount) bytes")
            #expect(time < .seconds(30) && swarm.trafficByteCount < 3_000_000, "seed \(seed)")
        }
        show("missed of \(swarmCount): \(missed)")
        // Each of them may miss one time in twenty.
        for (name, count) in missed { #expect(count <= 1 + swarmCount / 10, "\(name)") }
    }

    @Test(arguments: [3, 40, 150])
    func `everybody in a small swarm is counted`(nodeCount: Int) throws {
        var settings = MadeUpSwarm.Settings()
        settings.nodeCount = nodeCount
        let swarm = MadeUpSwarm(settings, seed: 1)
        let report = try #require(swarm.takeCensus().0)
        #expect(report.isCounted && report.zoneNodeCount == nil && !report.isDisputed)
        let idle = Estimate(
            value: swarm.truth.idleShare, low: swarm.truth.idleShare, high: swarm.truth.idleShare,
            sampleCount: nodeCount)
        #expect(report.idleShare == idle)
        let count = Double(nodeCount)
        #expect(
            report.nodeCount
                == Estimate(value: count, low: count, high: count, sampleCount: nodeCount))
    }

    @Test func `layers with few holders are found by their ads, and counted`() throws {
        var settings = MadeUpSwarm.Settings()
        settings.nodeCount = 2_000
        let swarm = MadeUpSwarm(settings, seed: 1)
        let report = try #require(swarm.takeCensus().0)
        // The blocks of this model have 1, 3, 9 and no holders.
        let risk = report.models.first { $0.model == swarm.rare }
        #expect(risk?.leastHolderCounts == [1, 3, 4, 0])
        // Of the other one only the last layer has nobody.
        let common = report.models.first { $0.model == swarm.common }
        #expect(common?.leastHolderCounts == [4, 4, 0])
    }

    @Test func `ids that lie too close together are noticed, and do not move the estimate`() throws
    {
        var settings = MadeUpSwarm.Settings()
        settings.nodeCount = 10_000
        settings.crowdCount = 4_000
        let report = try #require(MadeUpSwarm(settings, seed: 1).takeCensus().0)
        #expect(report.isDisputed)
        #expect((report.nodeCount.low...report.nodeCount.high).contains(10_000))
        #expect(report.zoneNodeCount?.value ?? 0 > 12_000)
    }
}
