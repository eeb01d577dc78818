import HTTP
import JSON
import Platform
import Primitives
import Runtime
import Store

/// The API server on this computer, as commands call it.
struct LocalServer {
    var address = PeerAddress(127, 0, 0, 1, port: 7777)
    var headers = environmentValue("BORED_KEY").map { ["Authorization": "Bearer " + $0] } ?? [:]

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

    func fleetListing() -> FleetListing? {
        (try? call("/mesh"))?["fleet"].map(FleetListing.init(json:))
    }
}

extension Settings {
    /// Whether the command follows the installed service for a user who has none of its secrets.
    /// Whoever has those can change the fleet, so other users go through the API server.
    var isGuest: Bool {
        !["data", "peer", "swarm", "join", "fleet", "alone"].contains(where: isSet)
            && joined() == nil
            && ControlClient.service.refusal != nil && (try? dataDirectory())?.runningNode() == nil
    }
}
