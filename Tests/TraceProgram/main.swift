import Glibc
import TestNodes

// Prints the digests or the traces of seeded scenarios, so that two builds can be compared.
let words = Array(CommandLine.arguments.dropFirst())
let scenarios = Scenario.allCases.filter { words.first == "all" || words.first == $0.rawValue }
let numbers = words.dropFirst().compactMap { UInt64($0) }
guard !scenarios.isEmpty, (1...2).contains(numbers.count), numbers.count == words.count - 1,
    let first = numbers.first, let last = numbers.last, first <= last
else {
    let names = Scenario.allCases.map(\.rawValue).joined(separator: ", ")
    print("bored-trace SCENARIO FIRST-SEED LAST-SEED   prints each seed's digest")
    print("bored-trace SCENARIO SEED                   prints the seed's trace")
    print("SCENARIO is one of \(names), or all.")
    exit(64)
}
var hasViolations = false
for scenario in scenarios {
    for seed in first...last {
        let trace = scenario.trace(seed: seed)
        let summary = ["\(scenario) \(seed) \(trace.digest)"] + trace.violations
        print(numbers.count == 1 ? trace.text : summary.joined(separator: "; "))
        hasViolations = hasViolations || !trace.violations.isEmpty
    }
}
exit(hasViolations ? 3 : 0)
