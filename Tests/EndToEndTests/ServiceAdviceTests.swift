import TestProcesses
import Testing

/// Tests what a user who is not in the group `bored` is told on a machine with the package.
@Suite(.built("bored"), .asRoot(if: InstalledService.canBeMade, "iproute2 util-linux"))
struct ServiceAdviceTests {
    @Test func `the last line of an import says who can use the model`() throws {
        let mesh = try ProcessMesh(named: "advice")
        let run = try InstalledService().run(
            #"""
            install -o ann \#(try TinyModelFile().write(in: mesh)) "$place/home/tiny.gguf"
            cd "$place/home" && unset HF_ENDPOINT
            as ann "$bored" model import tiny.gguf --name mine 2>&1 | tail -n 1
            """#)
        #expect(run.output.hasPrefix("Only your own commands"), "\(run.output)")
        #expect(run.output.hasSuffix(" you are not in the group bored.\n"))
    }
}
