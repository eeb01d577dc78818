import TestProcesses
import Testing

@Suite(.built("bored")) struct SimulateDayTests {
    @Test func `an option of another scenario is refused`() throws {
        let run = try BuiltProgram("bored").run(["simulate", "--cars", "7-8", "--loss", "10"])
        #expect(run.code == 64 && run.output.contains("--loss can't be combined with --cars"))
    }

    @Test func `a run in which nothing finishes says that its figure is unreliable`() throws {
        let run = try BuiltProgram("bored").run([
            "simulate", "--cars", "07:00-07:01", "--nodes", "2",
        ])
        #expect(run.output.contains("with 100% of the delivered tokens"), "\(run.output)")
        #expect(run.output.contains("simulate a longer time"))
    }

    @Test func `a short run has no negative share`() throws {
        let run = try BuiltProgram("bored").run([
            "simulate", "--cars", "02:00-02:01", "--nodes", "2", "--seeds", "3", "--json",
        ])
        #expect(run.code == 0 && run.output.split(separator: "\n").count == 3)
        #expect(!run.output.contains(":-") && run.output.contains("\"bytesMax\":"))
    }
}
