import Chats
import Gateway
import JSON
import Platform
import TaskRunning

/// An in-flight batch request, which builds its HTTP response body from generation events.
struct BatchAnswer {
    let line: Int
    let request: BatchRequest
    private let asked: AnswerRequest
    private let emptyWriter: any AnswerWriter
    private var writer: any AnswerWriter
    private var endCount = 0

    init(line: Int, _ request: BatchRequest, _ asked: AnswerRequest, _ writer: any AnswerWriter) {
        self.line = line
        self.request = request
        self.asked = asked
        self.writer = writer
        emptyWriter = writer
    }

    /// Returns the batch request to submit, discarding the output of any failed attempt.
    mutating func begin() -> AnswerRequest {
        (writer, endCount) = (emptyWriter, 0)
        return asked
    }

    /// Handles an event of a batch request. Returns the result once all its responses are complete.
    mutating func add(_ event: AnswerEvent) -> BatchResult? {
        var event = event
        if case .ended(let answer, var end) = event {
            endCount += 1
            // Cache hits depend on timing, and a file must give the same responses in every run.
            end.cachedTokenCount = 0
            event = .ended(answer: answer, end)
        }
        _ = writer.write(event)
        guard endCount == asked.prompts.count * asked.answerCount else { return nil }
        return request.result(200, writer.finish())
    }
}

extension BatchRequest {
    func result(_ status: Int, _ body: String) -> BatchResult {
        BatchResult(digest: digest, customID: customID, response: (status, body))
    }

    /// The result of a failed batch request: the error response that an HTTP client would get from
    /// the same route.
    func result(_ error: GatewayError) -> BatchResult {
        let reply = Gateway.reply(to: url, error)
        return result(reply.status, reply.text)
    }

    /// Parses a batch request as the API server would parse the same HTTP call. A request without a
    /// seed gets one derived from its text, so the same line yields the same response in every run.
    func action() throws(GatewayError) -> GatewayAction {
        try Gateway.action(
            for: GatewayCall(
                method: method, path: url, body: Array(JSONText.of(.object(body)).utf8),
                drawnSeed: digest.value >> 16, identifier: BatchOutput.name(of: digest),
                secondsSince1970: Int(SystemClock.wallSeconds())))
    }
}
