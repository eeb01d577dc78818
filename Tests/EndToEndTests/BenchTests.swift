import Glibc
import TestFigures
import TestProcesses
import Testing

/// Checks the counts that `bored-bench` prints, and fuzzes briefly. `make fuzz` runs a million
/// cases.
@Suite(.serialized, .built("bored-bench")) struct BenchTests {
    private func environment(_ name: String) -> String? {
        // The environment does not change while tests run.
        unsafe getenv(name).map { unsafe String(cString: $0) }
    }

    @Test func `the fuzzer finds nothing`() throws {
        let bench = try BuiltProgram("bored-bench")
        let cases = environment("BORED_FUZZ_CASES") ?? "250000"
        let run = try bench.run(["fuzz", cases])
        #expect(
            run.code == 0 && run.output.contains("found: nothing"), "\(run.code): \(run.output)")
    }

    /// The number before `words` on the line that starts with `name`.
    private func figure(_ name: String, _ words: String, of output: String) -> Double? {
        for line in output.split(separator: "\n") where line.hasPrefix(name) {
            guard let end = line.firstRange(of: " " + words)?.lowerBound else { continue }
            return line[..<end].split(separator: " ").last.flatMap { Double($0) }
        }
        return nil
    }

    @Test(.optimized) func `the hot path allocates no more than it did`() throws {
        let bench = try BuiltProgram("bored-bench")
        let run = try bench.run(["allocations"])
        #expect(run.code == 0, "\(run.output)")
        let limits: [(String, String, Double)] = [
            ("allocations, messages of 100 bytes", "per message", 2),
            ("allocations, messages of 8 KiB", "per packet", 1),
            ("allocations, chunks of 256 KiB", "per packet", 0.1),
        ]
        for (name, words, limit) in limits {
            let found = try #require(figure(name, words, of: run.output), "\(run.output)")
            #expect(found <= limit, "\(name): \(found) \(words)")
        }
    }
}
