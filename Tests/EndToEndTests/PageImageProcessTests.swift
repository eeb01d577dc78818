import Glibc
import JSON
import Platform
import TestFigures
import TestModels
import TestProcesses
import Testing

private let hasChromium = unsafe access("/usr/bin/chromium", X_OK) == 0

/// Tests images in the web UI, with a headless browser and a real API server.
@Suite(
    .built("bored"), .reference,
    .slow(requiring: hasChromium, "needs a browser: sudo apt-get install chromium python3"))
struct PageImageProcessTests {
    @Test func `the web UI gets the command line's answer about a picture`() throws {
        let mesh = try ProcessMesh(named: "page-image")
        try mesh.importVisionModel()
        let server = try CustomerServer(mesh)
        let picture = ProcessMesh.picture("wide")
        let script = ["python3", "Tests/Clients/ask_about_image.py", "http://\(server.address)/"]
        let run = try TestProcess.run("/usr/bin/env", script + ["smolvlm", picture, "What?", "6"])
        try #require(run.code == 0, "\(run.output)")
        let seen = try JSONValue(parsing: Array(run.output.utf8))
        #expect(try seen["text"] == mesh.greedy(["What?", "--image", picture])["text"])
        #expect(seen["fits"] == JSONValue.array([.bool(false), .bool(true)]))
        #expect(seen["errors"] == JSONValue.array([]))
        withExtendedLifetime(server) {}
    }
}
