import Foundation
import Primitives
import Simulation
import TestFigures
import Testing

@Suite(.slow) struct RareModelTests {
    /// `BORED_TEST_SWARM_SIZE=10000` runs a large swarm. The default one has neighborhoods so small
    /// that they cover little of it.
    @Test func `a model that one node has is found by its digest`() {
        let size = Int(ProcessInfo.processInfo.environment["BORED_TEST_SWARM_SIZE"] ?? "")
        var settings = WorldSettings(nodeCount: size ?? 200, seed: 1)
        (settings.isCalm, settings.promptInterval) = (true, .hours(1))
        if size == nil { (settings.activeViewCount, settings.neighbourhoodCount) = (3, 6) }
        let times = World.findRareModels(20, in: settings)
        show("found after \(times.compactMap { $0?.milliseconds }.sorted()) ms")
        #expect(!times.contains(nil))
    }

    @Test func `distant clients spread over more holders than a popular model advertises`() {
        var settings = WorldSettings(nodeCount: 250, seed: 1)
        (settings.isCalm, settings.promptInterval) = (true, .hours(1))
        (settings.isInternet, settings.hasAccessLinks, settings.publicPerMillion) = (
            true, false, 1_000_000
        )
        (settings.activeViewCount, settings.neighbourhoodCount) = (3, 4)
        let chosen = World.serveDistantClients(holderCount: 48, in: settings)
        show("\(chosen.count) distant clients chose \(Set(chosen).count) of 48 holders")
        #expect(Set(chosen).count > 24)
    }
}
