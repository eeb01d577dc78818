import APIServer
import Diagnosing
import Glibc
import HTTP
import JSON
import Membership
import Platform
import Primitives
import Runtime
import Store

/// `bored page`: opens the web UI in a browser.
enum PageCommand: Command {
    static let specification = CommandSpecification(
        "page", "open the web UI in a browser, or with --share on a phone",
        options: [
            .serverAddress,
            .init(
                .share, .flag, "let devices on your network in with a key, and print its QR code"),
            .init(.unshare, .flag, "withdraw that key, and close the web UI to the network"),
            .init(.noBrowser, .flag, "only print the URL"), .data, .config,
        ],
        notes: [
            "Set BROWSER to override the default browser. Without a display, the URL is printed.",
            "If you can read the server's owner token, the URL includes it, and the web UI can",
            "manage models. For the installed service, use sudo or join the group bored.",
            "exit codes: 0 the web UI is available, 1 bored serve did not respond.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        var server = try LocalServer(settings)
        let address = server.address
        let start = Installation.isPresent ? "sudo systemctl start bored-serve" : "bored serve"
        let answer = HTTPProbe.get("/health", at: address, patience: .seconds(5))
        guard let answer else {
            throw CommandError(
                "No server responds at \(address). Start one with \(start), or pass its address "
                    + "with --listen.")
        }
        guard answer.contains("\"status\":\"ok\"") else {
            throw CommandError(
                "The server at \(address) is not bored serve. Pass the right address with --listen."
            )
        }
        let token = token(for: address, settings)
        let owners =
            Installation.isPresent ? "members of the group bored" : "the user who runs the server"
        if settings.flag(.share) || settings.flag(.unshare) {
            guard let token else { throw CommandError("Only \(owners) can share the web UI.") }
            server.ownerToken = token
            return try share(server, settings)
        }
        if token == nil {
            Console.note("(The controls for models and computers are only for \(owners).)")
        }
        let page = "http://\(address)/" + (token.map { "#owner=" + $0 } ?? "")
        // A browser must not run as root for a user who only needs sudo to read the token.
        let isSudo = UserAccount.caller(environment: environmentValue) != .current
        if !settings.flag(.noBrowser), !isSudo, let browser, open(page, with: browser) {
            Console.line("Opened in your browser: \(page)")
        } else {
            Console.line("Open this address in a browser: \(page)")
        }
        return 0
    }

    private static func share(_ server: LocalServer, _ settings: Settings) throws -> Int32 {
        guard !settings.flag(.unshare) else {
            guard !settings.flag(.share) else {
                throw UsageError("--share and --unshare cannot be combined.")
            }
            _ = try server.call("/mesh/unshare", body: "{}")
            Console.line("The web UI is no longer shared, and its key no longer works.")
            return 0
        }
        let reply = try server.call("/mesh/share", body: "{}")
        let addresses = (reply["addresses"]?.array ?? []).compactMap(\.string)
        let page = "http://\(addresses.first ?? "")/#key=\(reply["key"]?.string ?? "")"
        if Console.isScreen { for line in QRCode(page)?.lines ?? [] { Console.line(line) } }
        Console.line("On a device in the same network, open: \(page)")
        let others =
            addresses.count > 1
            ? " The server is also at \(addresses[1...].joined(separator: ", "))." : ""
        Console.note(
            "(Anyone with this address can chat, and the traffic is not encrypted. A firewall must "
                + "allow TCP port \(server.address.port).\(others) To undo this, run: bored page "
                + "--unshare)")
        if GuestNetwork.current != nil {
            Console.note(
                "(That address seems to be inside this computer. Forward the TCP port from the "
                    + "host, and use the host's address instead.)")
        }
        return 0
    }

    /// The owner token of the API server at `address`, from the data directory or, without
    /// `--data`, from the installed service's. Nil if this user cannot read it.
    private static func token(for address: PeerAddress, _ settings: Settings) -> String? {
        let usual = [
            DataDirectory.defaultPath(environment: environmentValue), Installation.path,
        ]
        return OwnerToken.find(for: address, in: settings.mesh.data.map { [$0] } ?? usual)
    }

    /// The command that opens a URL, or nil if there is no display.
    private static var browser: String? {
        if let own = environmentValue("BROWSER")?.split(separator: ":").first { return String(own) }
        let screens = ["DISPLAY", "WAYLAND_DISPLAY"].compactMap(environmentValue)
        return screens.contains { !$0.isEmpty } ? "xdg-open" : nil
    }

    /// Opens a URL in a browser and returns whether that succeeded. The browser may outlive this
    /// process.
    private static func open(_ page: String, with browser: String) -> Bool {
        guard
            let process = try? ChildProcess(
                path: "/usr/bin/env", arguments: [browser, page], log: "/dev/null")
        else { return false }
        let end = SystemClock.now() + .seconds(2)
        var status: CInt = 0
        while SystemClock.now() < end {
            // The pointer refers to a local variable.
            if unsafe waitpid(process.processID, &status, WNOHANG) != 0 { return status == 0 }
            usleep(20_000)
        }
        return true
    }
}
