import Gateway
import HTTP
import JSON
import Primitives
import Runtime
import Service

/// `bored serve`: the mesh behind an address that every client knows.
enum ServeCommand: Command {
    static let specification = CommandSpecification(
        "serve", "answers clients of language models over HTTP: OpenAI's, Anthropic's, Ollama's",
        options: OptionSpecification.joined(
            [
                .init(
                    "listen", .list("ADDR:PORT"),
                    "where to listen, by default 127.0.0.1:7777 and [::1]:7777",
                    plural: "listen"),
                .init("key", .value("TEXT"), "clients have to send this key"),
                .init(
                    "key-file", .value("FILE"),
                    "the same from a file, where no list of processes shows it"),
                .init(
                    "no-key", .flag,
                    "let other machines ask without a key: anybody who reaches the port can"),
                .init(
                    "host", .list("NAME"), "a name that leads here, through a proxy for instance"),
                .init(
                    "origin", .list("URL"),
                    "pages from there may ask from a browser, such as https://chat.example"),
            ], ServiceOptions.all, [.watts, .price, .json]),
        notes: [
            "Clients take http://127.0.0.1:7777/v1; a browser takes http://127.0.0.1:7777/.",
            "SIGTERM and SIGINT let answers end, for 20 seconds; a second one does not wait.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let key = try key(settings)
        let listen = try addresses(settings, hasKey: key != nil)
        var gateway = GatewaySettings(listen: listen, service: try ServiceOptions.service(settings))
        gateway.access = AccessRules(
            hosts: settings.list("host"), origins: settings.list("origin"), key: key)
        let (data, watts) = (try settings.dataDirectory(), try settings.watts())
        gateway.price = try settings.price()
        gateway.log = { Console.note("(\($0))") }
        gateway.findEnergy = {
            data.askCounters().map { EnergyCounters(in: $0, watts: watts) }
        }
        let server = try open(gateway, isChosen: !settings.list("listen").isEmpty)
        for address in server.addresses {
            if settings.wantsJSON {
                var line = JSONLine()
                line.add("listening", "http://\(address)")
                Console.line(line.text)
            } else {
                Console.note("answering at http://\(address)/v1")
            }
        }
        server.run()
        return 0
    }

    /// Machines without IPv6 have only the first of the usual addresses.
    private static func open(
        _ settings: GatewaySettings, isChosen: Bool
    ) throws -> GatewayServer {
        do {
            return try GatewayServer(settings)
        } catch let error as HTTPError {
            guard !isChosen, let first = settings.listen.first, error.address != first else {
                throw CommandError("\(error)")
            }
            var settings = settings
            settings.listen = [first]
            return try GatewayServer(settings)
        }
    }

    private static func key(_ settings: Settings) throws -> String? {
        var key = settings.string("key")
        var name = "--key"
        if let path = settings.string("key-file") {
            guard key == nil else {
                throw UsageError("--key and --key-file say the same thing: give one of them.")
            }
            // Editors end each file with a new line.
            let text = String(decoding: try FileBytes.read(path), as: UTF8.self)
            key = String(text.trimmingSpaces)
            name = "The key in \(path)"
        }
        guard let key else { return nil }
        guard !key.isEmpty else { throw UsageError("\(name) needs a text.") }
        // A header has one word for it, and clients disagree on how to write other letters.
        guard key.utf8.allSatisfy({ (0x21...0x7E).contains($0) }) else {
            throw UsageError(
                "\(name) has a blank or a letter that clients can't send in a header: take letters "
                    + "from a to z, digits and signs.")
        }
        return key
    }

    private static func addresses(_ settings: Settings, hasKey: Bool) throws -> [PeerAddress] {
        let named = try settings.list("listen").map { text in
            guard let address = PeerAddress(text) else {
                throw UsageError(
                    "--listen takes an address and a port, such as 127.0.0.1:7777, not '\(text)'.")
            }
            return address
        }
        if let open = named.first(where: { !$0.isLoopback }), !hasKey, !settings.flag("no-key") {
            throw UsageError(
                "Others could ask at \(open): give them a key by --key-file FILE, or allow "
                    + "everybody by --no-key.")
        }
        guard named.isEmpty else { return named }
        return [
            PeerAddress(127, 0, 0, 1, port: 7777), PeerAddress(high: 0, low: 1, port: 7777),
        ]
    }
}
