import Chats
import Gateway
import HTTP
import JSON
import Primitives
import Wire

/// An HTTP request and the state of its response.
struct Exchange {
    let path: String
    private let sender: String
    var caller = Caller.stranger
    var meter: UsageMeter?
    /// The file that is being sent as the response.
    var download: FileDownload?
    var headers: [String: String] = [:]
    private(set) var writer: (any AnswerWriter)?
    private(set) var hasBegun = false
    private(set) var hasFailed = false
    var isHeld = false
    private var spokeAt: Instant
    private var openCount = 0
    /// What the request is waiting for, until the stream has begun.
    private var status: String?
    private var answersPerPrompt = 1

    init(path: String, client: String, at now: Instant) {
        self.path = path
        sender = client
        spokeAt = now
    }

    /// The customer whose limits apply, and from whom the fleet's details are hidden.
    var customer: Customer? { if case .customer(let customer) = caller { customer } else { nil } }

    /// An HTTP client's identity for fair scheduling. All programs of a customer share one.
    var client: String { customer?.id.description ?? sender }

    func disclosing(_ error: GatewayError) -> GatewayError { customer?.disclosing(error) ?? error }

    /// Whether an HTTP request asks for generated text, and has been handed to the mesh client.
    var isAnswered: Bool { writer != nil }
    var isStream: Bool { writer?.isStream ?? false }
    var contentType: String { writer?.contentType ?? "application/json" }
    var hasEnded: Bool { openCount == 0 || hasFailed }

    /// When a streaming HTTP response must next send something: its headers, or a keepalive.
    var nextDeadline: Instant {
        guard isStream else { return .never }
        return spokeAt
            + (hasBegun ? GatewaySettings.streamSilenceTime : GatewaySettings.streamHeaderTime)
    }

    mutating func expect(_ writer: any AnswerWriter, to request: AnswerRequest) {
        self.writer = writer
        (openCount, answersPerPrompt) = (
            request.prompts.count * request.answerCount, max(1, request.answerCount)
        )
    }

    mutating func begin(_ id: ClientRequestID, on http: inout HTTPServer) {
        hasBegun = true
        var all = headers
        all["Content-Type"] = contentType
        all["Cache-Control"] = "no-cache"
        // Stop nginx from buffering the stream.
        all["X-Accel-Buffering"] = "no"
        http.begin(id, status: 200, headers: all.sorted { $0.key < $1.key })
        if let text = status.take() { note(text, id, on: &http) }
    }

    /// Tells the owner what a request waits for, in a comment of an event stream.
    mutating func note(_ text: String, _ id: ClientRequestID, on http: inout HTTPServer) {
        guard customer == nil, contentType.hasPrefix("text/event-stream") else { return }
        guard hasBegun else { return status = text }
        var line = JSONLine()
        line.add("message", text)
        http.send(Array(": status \(line.text)\n\n".utf8), to: id)
    }

    /// Returns the end of an HTTP response's body once generation is over; empty after an error.
    mutating func finish() -> String { hasFailed ? "" : writer?.finish() ?? "" }

    /// Serializes a generation event in the request's API format, and returns the text to append to
    /// the HTTP body.
    mutating func write(_ event: AnswerEvent, at now: Instant) -> String {
        var event = event
        switch event {
        case .began(let answer, let beginning) where answer % answersPerPrompt == 0:
            meter?.report(ServedTokens(inputCount: beginning.promptTokenCount))
            if beginning.model.lacksTemplate { headers["X-Chat-Template"] = "none" }
        case .ended(let answer, var end):
            openCount -= 1
            let cached = answer % answersPerPrompt == 0 ? end.cachedTokenCount : 0
            meter?.report(
                ServedTokens(inputCount: -cached, cachedCount: cached, outputCount: end.tokenCount))
            if customer != nil { end.computers = [] }
            event = .ended(answer: answer, end)
        case .failed(let error): (hasFailed, event) = (true, .failed(disclosing(error)))
        default: break
        }
        let text = writer?.write(event) ?? ""
        // A comment does not count, because clients' parsers discard it.
        if !text.isEmpty, !text.hasPrefix(":") { spokeAt = now }
        return text
    }

    /// Returns what to send on a stream that has been silent for too long.
    mutating func keepalive(at now: Instant) -> String {
        spokeAt = now
        return writer?.keepalive() ?? ""
    }
}
