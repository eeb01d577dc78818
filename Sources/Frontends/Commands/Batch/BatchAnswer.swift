import Gateway
import JSON
import Platform

/// An in-flight batch request, which runs on one chain, or on two in turn with `--twice`.
struct BatchAnswer {
    let line: Int
    let request: BatchRequest
    private let asked: AnswerRequest
    private let emptyWriter: any AnswerWriter
    private var writer: any AnswerWriter
    private var transcript = BatchTranscript()
    private let isAskedTwice: Bool
    /// The first chain's output, set when the second chain starts.
    private var first: BatchTranscript?

    init(
        line: Int, _ request: BatchRequest, _ asked: AnswerRequest, _ writer: any AnswerWriter,
        isAskedTwice: Bool
    ) {
        self.line = line
        self.request = request
        self.asked = asked
        self.writer = writer
        self.isAskedTwice = isAskedTwice
        emptyWriter = writer
    }

    /// Returns the request to submit next, discarding the output of any failed attempt.
    mutating func begin() -> AnswerRequest {
        transcript = BatchTranscript()
        var asked = asked
        if let first { asked.avoidedNodes = first.nodes } else { writer = emptyWriter }
        return asked
    }

    /// Handles an event from the service. Returns true once the response is complete.
    mutating func add(_ event: AnswerEvent) -> Bool {
        if first == nil { _ = writer.write(event) }
        transcript.add(event)
        return transcript.endCount == asked.prompts.count * asked.answerCount
    }

    /// The result of a completed request, or nil if a second chain still has to run it.
    mutating func finish() -> BatchResult? {
        guard isAskedTwice else { return request.result(200, writer.finish()) }
        guard let first else {
            first = transcript
            return nil
        }
        guard !first.agrees(with: transcript) else { return request.result(200, writer.finish()) }
        let message =
            "Two chains gave different responses, so one of them is wrong: \(first.nodeNames), or "
            + "\(transcript.nodeNames)."
        return BatchResult(
            digest: request.digest, customID: request.customID,
            error: (BatchResult.differenceCode, message))
    }
}

extension BatchRequest {
    func result(_ status: Int, _ body: String) -> BatchResult {
        BatchResult(digest: digest, customID: customID, response: (status, body))
    }

    /// The error response that an HTTP client would get from the same route.
    func result(_ error: GatewayError) -> BatchResult {
        let reply = Gateway.reply(to: url, error)
        return result(reply.status, reply.text)
    }

    /// Translates the request into a gateway action. A request without a seed gets one derived from
    /// its text, so the same line yields the same response in every run.
    func action() throws(GatewayError) -> GatewayAction {
        try Gateway.action(
            for: GatewayCall(
                method: method, path: url, body: Array(JSONText.of(.object(body)).utf8),
                drawnSeed: digest.value >> 16, identifier: BatchOutput.name(of: digest),
                secondsSince1970: Int(SystemClock.wallSeconds())))
    }
}
