import Chats
import Gateway
import JSON
import Platform
import Primitives
import TaskRunning

/// What one request of a batch asks for.
enum BatchWork {
    case answer(AnswerRequest, any AnswerWriter)
    case sequence(SequenceCall)
    case reply(GatewayReply)

    /// Parses a request as if it had come over HTTP. One without a seed gets a seed from its text,
    /// so the same line yields the same response in every run.
    ///
    /// - Parameter onIgnored: Gets the names of the fields that have no effect.
    init(_ request: BatchRequest, onIgnored: ([String]) -> Void = { _ in }) throws(GatewayError) {
        let call = GatewayCall(
            method: request.method, path: request.url,
            body: Array(JSONText.of(.object(request.body)).utf8),
            drawnSeed: request.textDigest.value >> 16, identifier: request.textDigest.text,
            secondsSince1970: Int(SystemClock.wallSeconds()))
        let parsed = try Gateway.parse(call)
        onIgnored(parsed.ignoredFields)
        switch parsed.action {
        case .answer(var asked, let writer):
            (asked.isBackground, asked.byteCount) = (true, call.body.count)
            self = .answer(asked, writer)
        case .embed(let texts, let reply): self = .sequence(.embed(texts, reply: reply))
        case .rerank(let pairs, let reply): self = .sequence(.rerank(pairs, reply: reply))
        case .reply(let reply): self = .reply(reply)
        case .tokenize, .models, .load:
            throw GatewayError(.invalidRequest, "\(request.url) is not supported in batches.")
        }
    }
}

/// A request of a batch on its way to a result.
struct BatchItem {
    /// Its position in the input, from 0.
    let number: Int
    let request: BatchRequest
    /// The customer's quota that the current attempt holds.
    var meter: UsageMeter?
    /// Who has computed its result, and how many of its prompts' tokens they had cached.
    var authorship = Authorship()
    var cachedCount = 0
}
