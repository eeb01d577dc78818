import Primitives
import Simulation
import TestFigures
import Testing

/// Checks that peers' views stay accurate when nodes leave, crash, freeze and return.
@Suite(.slow) struct TruthTests {
    private func world(_ nodeCount: Int, seed: UInt64) -> World {
        var settings = WorldSettings(nodeCount: nodeCount, seed: seed)
        settings.isCalm = true
        settings.layersPerNode = 4
        settings.layerCount = 6
        settings.promptInterval = .seconds(2)
        let world = World(settings)
        world.run(for: .seconds(15))
        return world
    }

    @Test func `a departing node is dropped within a second, a crashed one within ten`() {
        let world = world(12, seed: 1)
        #expect(world.knowerCount(of: 3) == 11)
        world.depart(3)
        let left = world.run(atMost: .seconds(5)) { world.knowerCount(of: 3) == 0 }
        #expect(left.map { $0 < .seconds(1) } ?? false)
        world.kill(4)
        let died = world.run(atMost: .seconds(20)) { world.knowerCount(of: 4) == 0 }
        show(
            "truth: leaver gone after \(left?.milliseconds ?? 0) ms, killed after",
            "\(died?.milliseconds ?? 0) ms")
        #expect(died.map { $0 < .seconds(10) } ?? false)
        // Stale states don't stop other nodes from taking over the lost layers.
        #expect(world.run(atMost: .seconds(20)) { world.isCovered(times: 2) } != nil)
        #expect(world.wrong == nil)
    }

    @Test(arguments: [2, 3] as [UInt64])
    func `a container paused for half a minute reads stale packets and rejoins`(
        seed: UInt64
    ) {
        let world = world(8, seed: seed)
        world.pause(2)
        #expect(world.run(atMost: .seconds(12)) { world.knowerCount(of: 2) == 0 } != nil)
        world.run(for: .seconds(20))
        world.resume(2, isLineKept: true)
        let back = world.run(atMost: .seconds(30)) {
            world.knowerCount(of: 2) == 7 && world.knownCount(by: 2) == 7
        }
        show("truth: back after \(back?.milliseconds ?? 0) ms")
        #expect(back.map { $0 < .seconds(10) } ?? false)
        #expect(world.wrong == nil)
    }

    @Test func `a laptop rejoins after sleep, although a peer has moved`() {
        let world = world(5, seed: 4)
        world.pause(1)
        #expect(world.run(atMost: .seconds(12)) { world.knowerCount(of: 1) == 0 } != nil)
        // Sleep long enough for all sessions to expire.
        world.run(for: .minutes(5))
        world.kill(3)
        world.run(for: .seconds(10))
        world.restart(3)
        world.run(for: .seconds(5))
        world.resume(1, isLineKept: false)
        let back = world.run(atMost: .seconds(60)) {
            world.knowerCount(of: 1) == 4 && world.knownCount(by: 1) == 4
        }
        show("truth: the laptop is back after \(back?.milliseconds ?? 0) ms")
        #expect(back.map { $0 < .seconds(15) } ?? false)
        #expect(world.wrong == nil)
    }
}
