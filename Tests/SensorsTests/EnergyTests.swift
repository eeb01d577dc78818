import TestHost
import Primitives
import Sensors
import Testing

struct EnergyTests {
    /// Builds a reading. By default the package's counter wraps at 1,000 J.
    private func reading(
        _ seconds: Int, positions: UInt64, joules: UInt64..., busy: Int = 0
    ) -> EnergyReading {
        EnergyReading(
            at: .origin + .seconds(seconds), positions: positions, processorTime: .seconds(busy),
            packages: joules.enumerated().map { index, joules in
                .init(
                    name: "package-\(index)", microjoules: joules * 1_000_000,
                    highest: 1_000_000_000)
            })
    }

    private func counters(
        _ readings: [EnergyReading], watts: Double? = nil, threads: Int = 1
    ) -> EnergyCounters {
        var meter = EnergyMeter(watts: watts, threadCount: threads)
        for reading in readings { meter.note(reading) }
        return meter.counters
    }

    @Test func `energy of all packages counts while the node works, and none at rest`() {
        let sum = counters([
            reading(0, positions: 0, joules: 10, 500), reading(1, positions: 20, joules: 40, 510),
            // No work was requested in this interval.
            reading(2, positions: 20, joules: 90, 600), reading(3, positions: 30, joules: 95, 605),
        ])
        #expect(sum.millijoules == 50_000 && sum.positions == 30)
        #expect(sum.positionsPerJoule == 0.6)
        // A million tokens take 1,666,667 J, or 0.463 kWh.
        #expect(abs((sum.price(ofMillionAt: 0.3) ?? 0) - 0.1389) < 0.0001)
    }

    @Test func `a counter that goes round is followed`() {
        let sum = counters([
            reading(0, positions: 0, joules: 990), reading(1, positions: 5, joules: 15),
        ])
        #expect(sum.millijoules == 25_000)
    }

    @Test func `a long prompt counts before its positions do`() {
        let sum = counters([
            reading(0, positions: 0, joules: 0, busy: 0),
            reading(1, positions: 0, joules: 50, busy: 1),
            reading(2, positions: 512, joules: 100, busy: 2),
        ])
        #expect(sum.millijoules == 100_000 && sum.positions == 512)
        #expect(sum.busyMilliseconds == 2_000)
    }

    @Test func `a time whose energy nobody knows counts neither as energy nor as work`() {
        // The machine slept, and its counter was reset.
        let slept = counters([
            reading(0, positions: 0, joules: 10), reading(3_600, positions: 9, joules: 500),
            reading(3_601, positions: 10, joules: 505),
        ])
        #expect(slept.millijoules == 5_000 && slept.positions == 1)
        // A reset counter looks as if it had wrapped almost all the way around.
        let anew = [
            EnergyReading(
                at: .origin, positions: 0, processorTime: .zero,
                packages: [.init(name: "a", microjoules: 5_000_000_000, highest: 262_143_328_850)]),
            EnergyReading(
                at: .origin + .seconds(1), positions: 4, processorTime: .zero,
                packages: [.init(name: "a", microjoules: 1_000_000, highest: 262_143_328_850)]),
        ]
        #expect(counters(anew) == EnergyCounters())
        // A new package has no earlier reading to compare with.
        let appeared = counters([
            reading(0, positions: 0, joules: 10), reading(1, positions: 9, joules: 20, 30),
        ])
        #expect(appeared == EnergyCounters())
    }

    @Test func `without counters the owner's figure counts for the time at full load`() {
        let readings = [
            reading(0, positions: 0, busy: 0), reading(10, positions: 100, busy: 16),
        ]
        let known = counters(readings, watts: 65, threads: 4)
        #expect(known.busyMilliseconds == 4_000 && known.millijoules == 260_000)
        let unknown = counters(readings, threads: 4)
        #expect(unknown.busyMilliseconds == 4_000 && unknown.positionsPerJoule == nil)
    }

    @Test func `the sensor reads whole packages alone, at most once a second`() {
        let machine = FakeMachine()
        func set(joules: Int, ticks: Int) {
            let zones = [
                ("intel-rapl:0", "package-0"), ("intel-rapl:1", "package-1"),
                // A subzone of the first package, the whole board, and a duplicate of the same
                // package.
                ("intel-rapl:0:0", "core"), ("intel-rapl:2", "psys"),
                ("intel-rapl-mmio:0", "package-0"),
            ]
            for (folder, name) in zones {
                let path = "sys/class/powercap/\(folder)/"
                machine.write(name + "\n", to: path + "name")
                machine.write("\(joules)000000\n", to: path + "energy_uj")
                machine.write("262143328850\n", to: path + "max_energy_range_uj")
            }
            machine.write(
                "7 (a b) c) S 1 1 1 0 -1 4194304 98 0 0 0 \(ticks) 0 0 0 20 0 1 0 7 8 9",
                to: "proc/self/stat")
        }
        var sensor = EnergySensor(watts: 65, threadCount: 2, root: machine.root)
        set(joules: 100, ticks: 0)
        sensor.read(positions: 0, at: .origin)
        set(joules: 130, ticks: 100)
        sensor.read(positions: 10, at: .origin + .milliseconds(500))
        #expect(sensor.counters == EnergyCounters())
        sensor.read(positions: 10, at: .origin + .seconds(1))
        #expect(sensor.counters.millijoules == 60_000)
        #expect(sensor.counters.busyMilliseconds == 500 && sensor.counters.positions == 10)
    }
}
