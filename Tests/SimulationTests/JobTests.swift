import Foundation
import Primitives
import Simulation
import TestFigures
import Testing
import Trust

/// Simulates jobs on whole nodes. `BORED_TEST_WORKER_COUNT=1000` runs them at full size.
@Suite(.slow) struct JobTests {
    private let workerCount =
        ProcessInfo.processInfo.environment["BORED_TEST_WORKER_COUNT"].flatMap { Int($0) } ?? 20

    private func run(_ scenario: JobScenario) -> JobReport {
        let report = World.job(scenario)
        show("\(scenario.workerCount) workers, check \(scenario.check): \(report)")
        #expect(report.failedCount == 0 && report.falseConvictionCount == 0)
        #expect(
            report.rightCount + report.wrongCount == scenario.workerCount * scenario.tasksPerWorker)
        return report
    }

    @Test func `workers stay busy while half of them commute`() {
        var scenario = JobScenario(workerCount: workerCount, seed: 1)
        scenario.commuterPercent = 50
        let report = run(scenario)
        #expect(report.departureCount > workerCount / 4)
        #expect(report.wrongCount == 0 && report.efficiency >= 0.85)
    }

    @Test func `no wrong result passes a second worker`() {
        var scenario = JobScenario(workerCount: workerCount, seed: 2)
        (scenario.liarPercent, scenario.commuterPercent, scenario.check) = (10, 50, .twice)
        (scenario.taskTime, scenario.hour) = (.seconds(5), .minutes(5))
        let report = run(scenario)
        #expect(report.wrongCount == 0 && report.convictionCount > 0)
    }

    @Test func `spot checks catch liars whose results would otherwise pass`() {
        var scenario = JobScenario(workerCount: 10, seed: 3)
        (scenario.liarPercent, scenario.taskTime, scenario.tasksPerWorker) = (30, .seconds(1), 60)
        let unchecked = run(scenario)
        scenario.check = .spot
        let checked = run(scenario)
        #expect(unchecked.wrongCount > 5 && unchecked.convictionCount == 0)
        #expect(checked.wrongCount < unchecked.wrongCount && checked.convictionCount > 0)
    }

    @Test func `large inputs and results cross a lossy network, the same way each time`() {
        var scenario = JobScenario(workerCount: 2, seed: 4)
        (scenario.blobByteCount, scenario.lossPerMillion) = (600_000, 50_000)
        scenario.tasksPerWorker = 2
        let report = run(scenario)
        #expect(report.wrongCount == 0 && report == World.job(scenario))
    }
}
