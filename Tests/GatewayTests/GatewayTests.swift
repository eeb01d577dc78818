import Chats
import Gateway
import JSON
import Testing

/// Runs an API request through the gateway, without a connection or a model.
struct TestCall {
    var call: GatewayCall

    init(_ path: String, _ body: String = "", method: String = "POST") {
        call = GatewayCall(
            method: method, path: path, body: Array(body.utf8), drawnSeed: 1 << 40,
            identifier: "x1", secondsSince1970: 1_700_000_000)
    }

    /// The parsed generation request.
    func request() throws -> AnswerRequest {
        guard case .answer(let request, _) = try Gateway.action(for: call) else {
            throw TestFailure(text: "no answer is asked for")
        }
        return request
    }

    /// The response body that these events produce.
    func body(_ events: [AnswerEvent]) throws -> String {
        guard case .answer(_, var writer) = try Gateway.action(for: call) else {
            throw TestFailure(text: "no answer is asked for")
        }
        var body = ""
        for event in events { body += writer.write(event) }
        return body + writer.finish()
    }

    func json(_ events: [AnswerEvent]) throws -> JSONValue {
        try JSONValue(parsing: Array(body(events).utf8))
    }

    /// The `data:` lines of a stream, the last of which is `[DONE]`.
    func chunks(_ events: [AnswerEvent]) throws -> [JSONValue] {
        var lines = try body(events).split(separator: "\n\n").map { String($0.dropFirst(6)) }
        #expect(lines.popLast() == "[DONE]")
        return try lines.map { try JSONValue(parsing: Array($0.utf8)) }
    }

    /// The error that the request is rejected with.
    func error() throws -> GatewayError {
        do {
            _ = try Gateway.action(for: call)
        } catch {
            return error
        }
        throw TestFailure(text: "the request was taken")
    }
}

/// An error that fails a test with a message.
struct TestFailure: Error { var text: String }

extension JSONValue {
    /// The value at a dotted path such as `choices.0.message`.
    func at(_ path: String) -> JSONValue? {
        var value: JSONValue? = self
        for step in path.split(separator: ".") {
            value =
                Int(step).map { index in
                    value?.array.flatMap { $0.indices.contains(index) ? $0[index] : nil }
                } ?? value?[String(step)]
        }
        return value
    }
}

extension ModelTraits {
    static func test(template: String? = nil, name: String = "small") -> ModelTraits {
        ModelTraits(
            name: name, digest: "0123456789abcdef0123", contextLength: 4_096, isEncoder: false,
            byteCount: 1_000_000, chatTemplate: template)
    }
}

extension AnswerEvent {
    static func began(
        _ answer: Int = 0, template: String? = nil, promptEnd: String = ""
    ) -> AnswerEvent {
        .began(
            answer: answer,
            AnswerBeginning(
                model: .test(template: template), promptTokenCount: 7, seed: 5 + UInt64(answer),
                promptEnd: promptEnd))
    }

    static func ended(
        _ answer: Int = 0, _ reason: AnswerEnd.Reason = .stop, tokenCount: Int = 2
    ) -> AnswerEvent {
        .ended(
            answer: answer,
            AnswerEnd(
                reason: reason, tokenCount: tokenCount, firstTokenMicroseconds: 1_000,
                decodeMicroseconds: 1_000))
    }

    /// The events of one response that consists of `texts`.
    static func answer(_ texts: String..., template: String? = nil) -> [AnswerEvent] {
        [.began(template: template)] + texts.map { .text(answer: 0, $0, []) } + [.ended()]
    }
}
