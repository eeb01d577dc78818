import Platform
import TestProcesses
import Testing

private let hasTools = ["chromium", "zbarimg"].allSatisfy { Files.stamp("/usr/bin/" + $0) != nil }

/// Tests from outside who may use `bored serve`. Each script makes a network namespace of its own.
@Suite(.built("bored"), .namespaces)
struct CallerTests {
    private func run(_ script: String) throws {
        let run = try TestProcess.run(
            "/usr/bin/env", ["python3", "Tests/Clients/" + script, try BuiltProgram("bored").path])
        #expect(run.code == 0, "\(run.output)")
    }

    @Test func `each route admits only its callers, and each key sees only its own data`() throws {
        try run("try_routes.py")
    }

    @Test func `a damaged, emptied, deleted or older file of keys admits nobody new`() throws {
        try run("damage_keys.py")
    }

    @Test(.enabled(if: hasTools, "needs a browser: sudo apt-get install chromium zbar-tools"))
    func `two new computers pair in the browser, and a phone gets in by its QR code`() throws {
        try run("pair_in_page.py")
    }
}
