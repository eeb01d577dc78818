import TestProcesses
import Testing

/// Tests `bored simulate --like`, which simulates home computers sharing a large model.
@Suite(.built("bored")) struct SimulateHomeTests {
    @Test func `a model that is too large is said to be so after the command that repeats it`()
        throws
    {
        let run = try BuiltProgram("bored").run([
            "simulate", "--like", "GLM-4.5-Air", "--memory", "14,14336M",
        ])
        #expect(run.code == 2)
        let lines = run.output.split(separator: "\n")
        #expect(
            lines.first
                == "bored simulate --like GLM-4.5-Air --memory 14,14336M --line 1000 --seed 1")
        #expect(lines.last?.contains("4 nodes offer 56.0 GiB: too large by 1.2 GiB") == true)
        #expect(lines.last?.contains("; digest ") == true)
    }

    @Test(arguments: [",", "8,", "0", "many", "8,14x"])
    func `memory that is no size is refused`(memory: String) throws {
        let run = try BuiltProgram("bored").run([
            "simulate", "--like", "glm-4.5-air", "--memory", memory,
        ])
        #expect(run.code == 64 && run.output.contains("--memory takes GiB such as 8 or 8,14,22"))
    }
}
