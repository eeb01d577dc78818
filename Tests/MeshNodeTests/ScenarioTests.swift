import TestFigures
import Testing

/// Plays seeded scenarios, which check their nodes' invariants and every request's result.
@Suite struct ScenarioTests {
    @Test(arguments: Scenario.allCases, UInt64(1)...2)
    func `a scenario breaks no invariant, and answers requests`(scenario: Scenario, seed: UInt64) {
        let trace = scenario.trace(seed: seed)
        #expect(trace.violations == [], "see bored-trace \(scenario) \(seed)")
        #expect(trace.answeredCount > 0)
    }

    @Test(.slow, arguments: Scenario.allCases)
    func `further seeds break no invariant`(scenario: Scenario) {
        for seed in UInt64(3)...20 {
            #expect(
                scenario.trace(seed: seed).violations == [], "see bored-trace \(scenario) \(seed)")
        }
    }

    @Test(arguments: Scenario.allCases)
    func `a seed has one trace, and another seed has another`(scenario: Scenario) {
        let digest = scenario.trace(seed: 3).digest
        #expect(scenario.trace(seed: 3).digest == digest)
        #expect(scenario.trace(seed: 4).digest != digest)
    }
}
