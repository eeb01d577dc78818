import Glibc
import Platform
import TestProcesses
import TestServer
import Testing

/// Tests `bored page` as a real process.
@Suite(.built("bored")) struct PageCommandTests {
    /// Runs `bored page` with a fake browser that prints the URL it is given.
    private func run(_ address: Substring, browser: String) throws -> (code: Int32, output: String)
    {
        let run = try TestProcess.run(
            "/usr/bin/env",
            [
                "-u", "DISPLAY", "-u", "WAYLAND_DISPLAY", "BROWSER=\(browser)",
                try BuiltProgram("bored").path, "page", "--listen", String(address),
            ])
        return (run.code, run.output)
    }

    @Test func `the page of a running server opens, or its address is printed`() throws {
        let server = try TestServer { _ in .init(#"{"status":"ok"}"#) }
        let address = server.address.dropFirst("http://".count)
        let page = "http://\(address)/\n"
        let note =
            "(The controls for models and computers are only for the user who runs the server.)\n"
        #expect(try run(address, browser: "true") == (0, note + "Opened in your browser: " + page))
        for browser in ["", "false", "no-such-browser"] {
            let result = try run(address, browser: browser)
            #expect(result == (0, note + "Open this address in a browser: " + page))
        }
        #expect(server.requests.map(\.path) == Array(repeating: "/health", count: 4))
    }

    @Test func `where no gateway runs, it says how to start one`() throws {
        let silent = try BoundSocket()
        let missing = try run(silent.address.dropFirst("http://".count), browser: "true")
        #expect(missing.code == 1 && missing.output.contains("Start one with bored serve"))
        let other = try TestServer { _ in .init("hello") }
        let strange = try run(other.address.dropFirst("http://".count), browser: "true")
        #expect(strange.code == 1 && strange.output.contains("is not bored serve"))
    }
}
