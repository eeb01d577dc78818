import Platform
import TestFigures
import TestProcesses
import Testing

/// Tests that a debug build says that it is slow wherever that matters, and a release build never.
@Suite(.built("bored", isQuick: true)) struct DebugBuildTests {
    private let mesh: ProcessMesh
    private let expectedCount = isOptimized ? 0 : 1

    init() throws { mesh = try ProcessMesh(named: "debug-build") }

    private func warningCount(_ run: TestProcess.Outcome) throws -> Int {
        try #require(run.code == 0, "\(run.output)")
        return run.output.ranges(of: DebugBuild.warning).count
    }

    @Test func `the version has the warning`() throws {
        #expect(try warningCount(mesh.run(["--version"])) == expectedCount)
    }

    @Test func `the built-in model runs without a warning`() throws {
        #expect(try warningCount(mesh.prompt("Hello")) == 0)
    }

    @Test func `importing or running a larger model warns once`() throws {
        let path = try TinyModelFile(layerCount: 1, innerSize: 9_216).write(in: mesh)
        let importing = ["model", "import", path, "--name", "large", "--data", mesh.clientData]
        #expect(try warningCount(mesh.run(importing)) == expectedCount)
        #expect(try warningCount(mesh.prompt("a", ["--model", "large"])) == expectedCount)
    }
}
