import Glibc
import HTTP
import Primitives
import Runtime

/// `bored page`: the mesh in a browser.
enum PageCommand: Command {
    static let specification = CommandSpecification(
        "page", "opens the mesh and a chat with it in the browser",
        options: [
            .init(
                "listen", .list("ADDR:PORT"),
                "where bored serve listens, by default 127.0.0.1:7777", plural: "listen"),
            .config,
        ],
        notes: [
            "BROWSER names another browser than the usual one. Without a screen the address is",
            "printed. exit codes: 0 the page is there, 1 no bored serve answers.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let address = try address(settings)
        let answer = HTTPProbe.get("/health", at: address, patience: .seconds(5))
        guard let answer else {
            throw CommandError(
                "No server answers at \(address). Start one with bored serve, or name its address "
                    + "by --listen.")
        }
        guard answer.contains("\"status\":\"ok\"") else {
            throw CommandError(
                "What answers at \(address) is not bored serve: name its address by --listen.")
        }
        let page = "http://\(address)/"
        if let browser, open(page, with: browser) {
            Console.line("The browser shows \(page)")
        } else {
            Console.line("Open this address in a browser: \(page)")
        }
        return 0
    }

    /// The first address of the server; one that stands for all of the machine's is reached by
    /// loopback.
    private static func address(_ settings: Settings) throws -> PeerAddress {
        guard let text = settings.list("listen").first else {
            return PeerAddress(127, 0, 0, 1, port: 7777)
        }
        guard let address = PeerAddress(text) else {
            throw UsageError(
                "--listen takes an address and a port, such as 127.0.0.1:7777, not '\(text)'.")
        }
        if address.high == 0, address.low == 0 {
            return PeerAddress(high: 0, low: 1, port: address.port)
        }
        return address.host == "0.0.0.0" ? PeerAddress(127, 0, 0, 1, port: address.port) : address
    }

    /// The command that opens an address; nil where there is no screen to show it on.
    private static var browser: String? {
        if let own = environmentValue("BROWSER")?.split(separator: ":").first { return String(own) }
        let screens = ["DISPLAY", "WAYLAND_DISPLAY"].compactMap(environmentValue)
        return screens.contains { !$0.isEmpty } ? "xdg-open" : nil
    }

    /// Whether the browser started. It may run on after this program.
    private static func open(_ page: String, with browser: String) -> Bool {
        guard
            let process = try? ChildProcess(
                path: "/usr/bin/env", arguments: [browser, page], log: "/dev/null")
        else { return false }
        let end = SystemClock.now() + .seconds(2)
        var status: CInt = 0
        while SystemClock.now() < end {
            // The status is this function's own.
            if unsafe waitpid(process.processID, &status, WNOHANG) != 0 { return status == 0 }
            usleep(20_000)
        }
        return true
    }
}
