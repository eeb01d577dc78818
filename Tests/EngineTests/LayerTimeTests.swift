import Engine
import Primitives
import Testing

/// Tests how a node corrects its announced time per layer from the steps that it runs.
@Suite struct LayerTimeTests {
    /// A node with ten layers that generates ten tokens a second, and the times that it announced.
    private struct Machine {
        var estimate: LayerTimeEstimate
        var now = Instant.origin
        var announced: [Int] = []

        init(microseconds: Int) { estimate = LayerTimeEstimate(microseconds: microseconds) }

        mutating func run(_ count: Int, position: Int = 50, microseconds: (Int) -> Int) {
            for step in 0..<count {
                now = now + .milliseconds(100)
                let time = Interval.microseconds(10) * microseconds(step)
                if estimate.note(time, layerCount: 10, position: position, at: now) {
                    announced.append(estimate.announced)
                }
            }
        }
    }

    @Test func `a time that was measured under load is corrected once, by the first response`() {
        var machine = Machine(microseconds: 8_578)
        machine.run(32) { _ in 1_549 }
        #expect(machine.announced == [1_549])
        machine.run(10_000) { _ in 1_549 }
        #expect(machine.announced == [1_549])
    }

    @Test(arguments: [700, 1_000, 1_450])
    func `a small change is not announced`(microseconds: Int) {
        var machine = Machine(microseconds: 1_000)
        machine.run(10_000) { _ in microseconds }
        #expect(machine.announced.isEmpty)
    }

    @Test func `a machine that stays slow says so after a minute, and again when it recovers`() {
        var machine = Machine(microseconds: 1_000)
        machine.run(600) { _ in 3_000 }
        #expect(machine.announced.isEmpty)
        machine.run(6_000) { _ in 3_000 }
        machine.run(64) { _ in 1_000 }
        #expect(machine.announced == [3_000, 1_000])
    }

    @Test func `two slow responses are not enough, however far apart`() {
        var machine = Machine(microseconds: 1_000)
        machine.run(32) { _ in 9_000 }
        machine.now = machine.now + .minutes(600)
        machine.run(32) { _ in 9_000 }
        #expect(machine.announced.isEmpty)
    }

    @Test func `bursts of other work and stray fast steps change nothing`() {
        var machine = Machine(microseconds: 1_000)
        var random = SeededRandom(seed: 1)
        // Other programs take the CPU for 45 s of every minute, and later for half of all steps.
        machine.run(36_000) { $0 % 600 < 450 ? 2_000 + random.below(20_000) : 1_000 }
        machine.run(36_000) { _ in random.below(2) == 0 ? 50_000 : 900 + random.below(200) }
        machine.run(36_000) { $0 % 10 == 0 ? 100 : 1_000 }
        #expect(machine.announced.isEmpty)
    }

    @Test func `a long context does not make a node look slow`() {
        var machine = Machine(microseconds: 1_000)
        machine.run(10_000, position: 30_000) { _ in 9_000 }
        #expect(machine.announced.isEmpty)
    }

    @Test func `the engine corrects a wrong time from single tokens, and reports it once`() throws {
        let stage = try Stage()
        let id = request(1)
        try stage.open(id)
        stage.engine.setLayerTime(microseconds: 1 << 40, of: stage.model)
        for position in stride(from: 0, to: 80, by: 2) {
            _ = try stage.run(id, position..<position + 2)
        }
        #expect(stage.engine.takeLayerTimes().isEmpty)
        for position in 80..<112 { _ = try stage.run(id, position..<position + 1) }
        #expect(stage.engine.takeLayerTimes().map(\.model) == [stage.model])
        #expect(stage.engine.takeLayerTimes().isEmpty)
    }
}
