import HTTP
import JSON
import Membership
import Platform
import Primitives
import Runtime
import Store

/// The API server on this computer, as commands call it.
struct LocalServer {
    static let usualAddress = PeerAddress(127, 0, 0, 1, port: 7777)

    /// By default, where the installed server listens.
    var address = dialing(RunningServer(in: Installation.path)?.addresses.first ?? usualAddress)
    var key = environmentValue("BORED_KEY")
    var ownerToken: String?

    private var headers: [String: String] {
        ["Authorization": key.map { "Bearer " + $0 }, "X-Owner-Token": ownerToken]
            .compactMapValues { $0 }
    }

    var isRunning: Bool {
        HTTPProbe.get("/health", at: address, patience: .seconds(5))?.contains(#""status":"ok""#)
            ?? false
    }

    /// - Parameter patience: How long the server may stay silent.
    func open(_ path: String, body: String?, patience: Interval) throws(CommandError)
        -> LocalHTTPCall
    {
        guard
            let call = LocalHTTPCall(
                path, body: body, headers: headers, at: address, patience: patience)
        else {
            throw CommandError("No API server responds at \(address). See bored status.")
        }
        return call
    }

    /// Returns the JSON response to a request, or throws the error in it.
    func call(_ path: String, body: String? = nil) throws(CommandError) -> JSONValue {
        var bytes: [UInt8] = []
        try open(path, body: body, patience: .seconds(15)).readLines { bytes = $0 }
        guard let reply = try? JSONValue(parsing: bytes) else {
            throw CommandError("The server at \(address) did not respond. See bored status.")
        }
        if let message = Self.error(in: reply) { throw CommandError(message) }
        return reply
    }

    static func error(in reply: JSONValue) -> String? {
        reply["error"]?["code"]?.string == "invalid_api_key"
            ? "The API server requires its key. Set BORED_KEY to it."
            : reply["error"]?["message"]?.string
    }

    /// The user's computers and models, and the summary of their diagnosis.
    func mesh() -> (listing: FleetListing, findings: [Finding])? {
        guard let reply = try? call("/mesh"), let fleet = reply["fleet"] else { return nil }
        return (
            FleetListing(json: fleet), (reply["findings"]?.array ?? []).map(Finding.init(json:))
        )
    }
}

extension OptionSpecification {
    static let serverAddress = OptionSpecification(
        .listen, .list("ADDR:PORT"), "address of bored serve (default: 127.0.0.1:7777)",
        variable: "listen")
}

extension LocalServer {
    /// The server at the first address of `--listen`, with a wildcard replaced by loopback.
    init(_ settings: Settings) throws(UsageError) {
        let text = settings.list(.listen).first ?? "\(LocalServer().address)"
        guard let named = PeerAddress(text) else {
            throw UsageError(
                "--listen takes an address and a port, such as 127.0.0.1:7777, not '\(text)'.")
        }
        self.init(listeningOn: named)
    }

    init(listeningOn named: PeerAddress) {
        self.init()
        address = Self.dialing(named)
    }

    /// Replaces a wildcard by loopback.
    private static func dialing(_ bound: PeerAddress) -> PeerAddress {
        if bound.high == 0, bound.low == 0 { return PeerAddress(high: 0, low: 1, port: bound.port) }
        return bound.host == "0.0.0.0" ? PeerAddress(127, 0, 0, 1, port: bound.port) : bound
    }
}

extension Settings {
    /// Whether the command follows the installed service for a user who has none of its secrets.
    /// Whoever has those can change the fleet, so other users go through the API server.
    var isGuest: Bool {
        ![.data, .peer, .swarm, .join, .fleet, .alone].contains(where: isSet)
            && mesh.code == nil
            && ControlClient.service.refusal != nil && (try? dataDirectory())?.runningNode() == nil
    }
}
