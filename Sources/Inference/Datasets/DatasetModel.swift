public import JSON
import Templates
public import Tokenizers
public import Training

/// The parts of a model that turn training data into tokens.
public struct DatasetModel: Sendable {
    /// Rewrites a chat in OpenAI's format as the server does for this model's chat template. It
    /// returns the template's `messages` and `tools`, and keeps each message's `weight`.
    public typealias Adaptation =
        @Sendable (_ messages: [JSONValue], _ tools: [JSONValue])
        -> (messages: [JSONValue], tools: JSONValue)

    let tokenizer: Tokenizer
    let template: ChatTemplate?
    let contextLength: Int
    let adapt: Adaptation
    /// Whether the template shows a message's text only if it comes as a list of typed parts.
    private let needsTypedParts: Bool
    /// A text after which encoding continues a sequence, rather than starting one with the space
    /// that SentencePiece adds. It is empty for other tokenizers.
    private let anchor: (text: String, ids: [Int])

    /// The date for templates that print one, so that the tokens are the same on every day:
    /// 1 January 2026.
    private static let secondsSince1970 = 1_767_225_600
    /// A text that occurs in no template, to find out where a template puts a message.
    static let probe = "q5e8probe3d"
    /// The Unicode noncharacters, one of which escapes the control tokens that a text spells out.
    static let marks = (0xFDD0...0xFDEF).compactMap { Unicode.Scalar(UInt32($0)) }

    /// - Parameter template: The template that requests get, if it is not the usual one.
    public init(
        tokenizer: Tokenizer, contextLength: Int, template: ChatTemplate? = nil,
        adapt: @escaping Adaptation
    ) {
        self.tokenizer = tokenizer
        self.contextLength = contextLength
        self.adapt = adapt
        let template = template ?? ChatTemplate(tokenizer.model)
        self.template = template
        func shows(_ message: JSONValue) -> Bool {
            let text = try? template?.render([message], secondsSince1970: Self.secondsSince1970)
            return text?.holds(Self.probe) ?? false
        }
        let message = ChatMessage(role: "user", content: Self.probe).json
        needsTypedParts = !shows(message) && shows(Self.withTypedParts(message))
        let ids = tokenizer.encode("\n", addSpecial: false, parseSpecial: false)
        let addsSpace = ids.first.map { tokenizer.text(of: $0).utf8.first == 0x20 } ?? false
        anchor = addsSpace ? ("\n", ids) : ("", [])
    }

    /// Applies the chat template. Without one, the messages' texts are joined, as in serving.
    func render(
        _ messages: ArraySlice<JSONValue>, tools: JSONValue, variables: JSONObject,
        addsGenerationPrompt: Bool
    ) throws(Problem) -> String {
        guard let template else {
            return messages.compactMap { $0["content"]?.string }.joined(separator: "\n")
        }
        do {
            return try template.render(
                needsTypedParts ? messages.map(Self.withTypedParts) : Array(messages),
                tools: tools, addsGenerationPrompt: addsGenerationPrompt, others: variables,
                secondsSince1970: Self.secondsSince1970)
        } catch {
            let cause = "\(error)"
            throw Problem(
                cause.hasSuffix(".") || cause.hasSuffix("!") ? cause : cause + ".",
                "Change the chat to a form that this model accepts.")
        }
    }

    /// Tokenizes the start of a sequence.
    ///
    /// - Parameter mark: The character that escapes control tokens in a rendered chat, or nil for
    ///   plain text, which has no control tokens and gets the model's BOS token.
    func encode(_ text: String, mark: Unicode.Scalar?) throws(Problem) -> [Int] {
        (mark == nil ? tokenizer.model.prefixIDs : []) + (try ids(of: text, mark: mark))
    }

    /// Tokenizes text that follows other tokens, as a model would generate it.
    func encode(continuation text: String, mark: Unicode.Scalar?) throws(Problem) -> [Int] {
        let anchored = try ids(of: anchor.text + text, mark: mark)
        guard anchored.starts(with: anchor.ids) else { return try ids(of: text, mark: mark) }
        return Array(anchored.dropFirst(anchor.ids.count))
    }

    private func ids(of text: String, mark: Unicode.Scalar?) throws(Problem) -> [Int] {
        do {
            return try tokenizer.encodeWhole(
                text, addSpecial: false, parseSpecial: mark != nil, without: mark)
        } catch {
            throw Problem("\(error)", "Remove very long runs of one character.")
        }
    }

    /// The text of an example, with the tokens that are learned between « and ».
    public func text(of example: TrainingExample) -> String {
        var bytes: [UInt8] = []
        for (position, id) in example.ids.enumerated() {
            if example.targets.contains(where: { $0.first == position }) { bytes += "«".utf8 }
            bytes += tokenizer.bytes(of: id, skipSpecial: false)
            if example.targets.contains(where: { $0.last == position }) { bytes += "»".utf8 }
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Whether a text spells out a control token, such as `<|im_end|>`.
    func spellsControlToken(_ text: String) -> Bool {
        tokenizer.separated(text, by: Self.marks[0]).utf8.count != text.utf8.count
    }

    func isControl(_ id: Int) -> Bool { tokenizer.model.types[id] == .control }
    func isEnd(_ id: Int) -> Bool { tokenizer.model.eosIDs.contains(id) }

    private static func withTypedParts(_ message: JSONValue) -> JSONValue {
        let text = JSONValue.string(message["content"]?.string ?? "")
        return message.setting("content", .array([.of(["type": .string("text"), "text": text])]))
    }
}
