import Gateway
import JSON
import Runtime

/// A request of a batch while it is being answered, by one chain of nodes or by two.
struct BatchAnswer {
    let line: Int
    let request: BatchRequest
    private let asked: AnswerRequest
    private let emptyWriter: any AnswerWriter
    private var writer: any AnswerWriter
    private var transcript = BatchTranscript()
    private let isAskedTwice: Bool
    /// What the first chain said, as soon as it is the second one's turn.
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

    /// What to ask now. What came of it in a try before is forgotten.
    mutating func begin() -> AnswerRequest {
        transcript = BatchTranscript()
        var asked = asked
        if let first { asked.avoidedNodes = first.nodes } else { writer = emptyWriter }
        return asked
    }

    /// Takes what the service tells; true when the request is answered.
    mutating func add(_ event: AnswerEvent) -> Bool {
        if first == nil { _ = writer.write(event) }
        transcript.add(event)
        return transcript.endCount == asked.prompts.count * asked.answerCount
    }

    /// The result of an answered request; nil where another chain has to answer it, too.
    mutating func finish() -> BatchResult? {
        guard isAskedTwice else { return request.result(200, writer.finish()) }
        guard let first else {
            first = transcript
            return nil
        }
        guard !first.agrees(with: transcript) else { return request.result(200, writer.finish()) }
        let message =
            "Two chains gave different answers, so one of them computed wrongly: "
            + "\(first.nodeNames), or \(transcript.nodeNames)."
        return BatchResult(
            digest: request.digest, customID: request.customID,
            error: (BatchResult.differenceCode, message))
    }
}

extension BatchRequest {
    func result(_ status: Int, _ body: String) -> BatchResult {
        BatchResult(digest: digest, customID: customID, response: (status, body))
    }

    /// An error as a client of the same route would get it.
    func result(_ error: GatewayError) -> BatchResult {
        let reply = Gateway.reply(to: url, error)
        return result(reply.status, reply.body)
    }

    /// What the gateway makes of it. Where the body names no seed, the request's own text gives
    /// one: the same line has the same answer in every run.
    func action() throws(GatewayError) -> GatewayAction {
        try Gateway.action(
            for: GatewayCall(
                method: method, path: url, body: Array(JSONText.of(.object(body)).utf8),
                drawnSeed: digest.value >> 16, identifier: BatchOutput.name(of: digest),
                secondsSince1970: Int(SystemClock.wallSeconds())))
    }
}
