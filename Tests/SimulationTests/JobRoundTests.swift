import Foundation
import Simulation
import TestFigures
import Testing

/// Simulates jobs whose rounds each have a new, large input. `BORED_TEST_ROUNDS` takes a list of
/// `full` (20 workers and 5 MB), `metered` and `internet`.
@Suite struct JobRoundTests {
    @Test(.slow) func `the client uploads two copies of each round's input`() {
        let options = ProcessInfo.processInfo.environment["BORED_TEST_ROUNDS"] ?? ""
        var scenario = RoundScenario(workerCount: 20, seed: 1)
        if !options.contains("full") {
            (scenario.workerCount, scenario.blobByteCount) = (7, 1 << 20)
        }
        scenario.isMetered = options.contains("metered")
        scenario.isInternet = options.contains("internet")
        let rounds = World.rounds(scenario)
        #expect(rounds.count == scenario.roundCount)
        for round in rounds {
            show("\(scenario.workerCount) workers: \(round)")
            #expect(round.resultCount == scenario.workerCount)
            let copyCount = round.clientByteCount / scenario.blobByteCount
            if !scenario.isInternet {
                #expect(copyCount == (scenario.isMetered ? scenario.workerCount : 2))
            }
        }
    }
}
