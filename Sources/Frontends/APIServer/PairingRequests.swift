import Gateway
import JSON
import Platform
import Primitives
import Synchronization

/// Runs `bored invite` and `bored join` for the web UI, one at a time.
///
/// Either may move the node to another fleet, which the server follows by restarting. It puts that
/// off while `isRunning`, so that the page always gets its code or its result.
final class PairingRequests: Sendable {
    private static let timeLimit = Interval.minutes(3)

    private let command: ChildCommand
    private let isAlone: Bool
    private let running = Atomic(false)

    init(command: ChildCommand, isAlone: Bool) { (self.command, self.isAlone) = (command, isAlone) }

    var isRunning: Bool { running.load(ordering: .acquiring) }

    typealias Completion = @Sendable (Result<GatewayReply, GatewayError>) -> Void

    /// Responds with a short code. A long one never leaves, since the traffic may be unencrypted.
    ///
    /// - Parameter body: May have the name of an earlier code to withdraw, as `replace`.
    func invite(_ body: [UInt8], complete: @escaping Completion) throws(GatewayError) {
        let earlier = (try? JSONValue(parsing: body))?["replace"]?.string
        let words = ["invite", "--short", "--json"] + (earlier.map { ["--replace=" + $0] } ?? [])
        try begin(words, input: nil, complete: complete) { json in
            let expires = json["expires"]?.integer ?? 0
            var line = JSONLine()
            line.add("shortCode", json["shortCode"]?.string ?? "")
            line.add("name", json["name"]?.string ?? "")
            line.add("expires", expires)
            // The browser's clock may differ from this one.
            line.add("secondsLeft", max(0, expires - Int(SystemClock.wallSeconds())))
            return line
        }
    }

    /// Joins with the `code` in a request's body, which stays out of the process list.
    func join(_ body: [UInt8], complete: @escaping Completion) throws(GatewayError) {
        guard body.count <= Limits.pairingBodyByteCount,
            let code = try? JSONValue(parsing: body)["code"]?.string, !code.trimmingSpaces.isEmpty
        else {
            throw GatewayError(
                .invalidRequest, "Enter the code that your other computer shows.", parameter: "code"
            )
        }
        try begin(["join", "-", "--json"], input: code + "\n", complete: complete) { json in
            var line = JSONLine()
            line.add("computers", (json["computers"]?.array ?? []).compactMap(\.string))
            return line
        }
    }

    private func begin(
        _ arguments: [String], input: String?, complete: @escaping Completion,
        reply: @escaping @Sendable (JSONValue) -> JSONLine
    ) throws(GatewayError) {
        guard !isAlone else {
            throw GatewayError(
                .invalidRequest, "This server uses no other computers. Start it without --alone.")
        }
        guard !running.exchange(true, ordering: .acquiring) else {
            throw GatewayError(
                .busy(retryAfter: 5), "This computer is already pairing. Try again in a moment.")
        }
        let thread = try? PlainThread(name: "bored-pairing") { [self] in
            let result = Result { () throws(GatewayError) in
                var response = GatewayReply(body: reply(try run(arguments, input: input)).text)
                response.headers["Cache-Control"] = "no-store"
                return response
            }
            running.store(false, ordering: .releasing)
            complete(result)
        }
        guard let thread else {
            running.store(false, ordering: .releasing)
            throw .tooManyRequests
        }
        thread.detach()
    }

    private func run(_ arguments: [String], input: String?) throws(GatewayError) -> JSONValue {
        let outcome: ChildCommand.Outcome
        do { outcome = try command.run(arguments, input: input, limit: Self.timeLimit) } catch {
            throw GatewayError(.failed, "Cannot run bored \(arguments[0]): \(error.reason).")
        }
        if outcome.hasSucceeded, let json = outcome.json { return json }
        guard let message = outcome.message else {
            throw GatewayError(.failed, "bored \(arguments[0]) did not finish. See bored status.")
        }
        throw GatewayError(.invalidRequest, message)
    }
}
