import Chats
import Gateway
import Generating
import HTTP
import Identity
import JSON
import Platform
import Primitives
import Store
import Synchronization
import Transformers

/// Has the API server generate a chat's responses, for a user who can't connect to the fleet.
final class GuestBackend: ChatBackend, Sendable {
    private let running = Mutex<LocalHTTPCall?>(nil)

    /// Nil unless the user needs it, and the API has all options that they have set.
    init?(_ settings: Settings) throws {
        let passed: [OptionName] =
            [
                .model, .maxTokens, .seed, .stop, .system, .messages, .stats, .verbose,
                .config, .continue, .noHistory,
            ]
            + SamplingOptions.standard.map(\.name).filter { $0 != .logitBias }
        let harmless: [OptionName] = [.threads, .noLocalDiscovery]
        guard settings.swarm.isFleet, settings.isGuest,
            settings.command.options.allSatisfy({
                !settings.isSet($0.name) || (passed + harmless).contains($0.name)
            })
        else { return nil }
    }

    func nameOfModel(meantBy typed: String, signals: SignalPipe) throws -> String {
        let models = LocalServer().mesh()?.listing.models.filter { $0.kind == "chat" } ?? []
        guard let name = models.model(meantBy: typed)?.name else {
            let names = models.map(\.name)
            throw CommandError(
                "\(RequestError.unknownModel(typed, available: names, isAlone: false))")
        }
        return name
    }

    func cancel(_ id: ClientRequestID) { running.withLock { $0?.cancel() } }

    func respond(
        to request: AnswerRequest, id: ClientRequestID, trace: AnswerTrace?,
        onUpdate: @escaping @Sendable (AnswerUpdate<RequestError>) -> Void
    ) throws {
        // The server sends a comment whenever a stream has been silent for 15 seconds.
        let call = try LocalServer().open(
            "/v1/chat/completions", body: Self.body(of: request).text, patience: .minutes(2))
        running.withLock { $0 = call }
        try PlainThread(name: "bored-stream") {
            var stream = CompletionStream(seed: request.sampling.seed)
            call.readLines { stream.read($0).forEach(onUpdate) }
            onUpdate(stream.ending)
        }.detach()
    }

    private static func body(of request: AnswerRequest) -> JSONLine {
        var body = JSONLine()
        if !request.model.isEmpty { body.add("model", request.model) }
        if case .chat(let chat) = request.prompts[0] {
            body.add("messages", raw: JSONText.of(.array(chat.savedMessages)))
        }
        body.add("stream", true)
        body.add("stream_options", raw: #"{"include_usage":true}"#)
        body.add("seed", raw: "\(request.sampling.seed)")
        body.add("stop", request.stopStrings)
        let set = request.overrides
        for case let (key, count?) in [
            ("max_tokens", request.maximumTokenCount), ("top_k", set.topK),
        ] { body.add(key, count) }
        let numbers = [
            ("temperature", set.temperature), ("top_p", set.topP), ("min_p", set.minP),
            ("repetition_penalty", set.repetitionPenalty),
            ("frequency_penalty", set.frequencyPenalty),
            ("presence_penalty", set.presencePenalty),
        ]
        for case let (key, number?) in numbers { body.add(key, raw: JSONText.number(number)) }
        return body
    }
}

/// Turns the lines of a streamed chat completion into a response's events.
private struct CompletionStream {
    private let seed: UInt64
    private let start = SystemClock.now()
    private var firstAt: Instant?
    private var isReasoning = false
    private var reason: AnswerEnd.Reason?
    private var tokenCount = 0
    private var failure: String?
    private var computers: [String] = []

    init(seed: UInt64) { self.seed = seed }

    mutating func read(_ line: [UInt8]) -> [AnswerUpdate<RequestError>] {
        guard let chunk = try? JSONValue(parsing: Array(line.trimmingPrefix("data: ".utf8))) else {
            return []
        }
        failure = failure ?? LocalServer.error(in: chunk)
        tokenCount = chunk["usage"]?["completion_tokens"]?.integer ?? tokenCount
        computers = chunk["computed_by"]?.array?.compactMap(\.string) ?? computers
        guard let choice = chunk["choices"]?.array?.first else { return [] }
        if let word = choice["finish_reason"]?.string {
            reason = word == "length" ? .length : .stop
        }
        var updates: [AnswerUpdate<RequestError>] = []
        for (key, isReasoning) in [("reasoning_content", true), ("content", false)] {
            guard let text = choice["delta"]?[key]?.string, !text.isEmpty else { continue }
            if firstAt == nil {
                firstAt = SystemClock.now()
                // Whatever the model's own format, its reasoning is passed on between these tags.
                let model = ModelTraits(
                    name: chunk["model"]?.string ?? "", digest: "", contextLength: 0,
                    isEncoder: false,
                    byteCount: 0, chatTemplate: "<think></think>")
                updates.append(
                    .began(
                        answer: 0, AnswerBeginning(model: model, promptTokenCount: 0, seed: seed)))
            }
            let changes = exchange(&self.isReasoning, with: isReasoning) != isReasoning
            updates.append(
                .text(answer: 0, (changes ? isReasoning ? "<think>" : "</think>" : "") + text, []))
        }
        return updates
    }

    var ending: AnswerUpdate<RequestError> {
        guard failure == nil, let reason else {
            return .failed(
                .unusable(failure ?? "The API server broke off its response. Try again."))
        }
        let first = firstAt ?? start
        return .ended(
            answer: 0,
            AnswerEnd(
                reason: reason, tokenCount: tokenCount,
                firstTokenMicroseconds: first.since(start).microseconds,
                decodeMicroseconds: SystemClock.now().since(first).microseconds,
                computers: computers))
    }
}
