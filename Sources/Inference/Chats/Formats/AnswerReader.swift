/// Splits a model's streaming output into reasoning, text and tool calls.
public struct AnswerReader: Sendable {
    /// A fragment of a model's output, classified as reasoning, text or part of a tool call.
    public enum Piece: Hashable, Sendable {
        case thoughts(String)
        case text(String)
        /// The start of a tool call. `index` numbers the calls of a response from zero.
        case call(index: Int, name: String)
        /// A fragment of a tool call's arguments. The fragments concatenate to a JSON object.
        case arguments(index: Int, String)
    }

    private var thoughts: ReasoningParser
    private var tools: ToolReader
    /// Whether a grammar constrains the whole response text to JSON or to tool calls.
    private let isHeld: Bool
    private let showsThoughts: Bool

    /// Creates a parser that splits one chat response into reasoning, text and tool calls.
    ///
    /// - Parameters:
    ///   - form: the requested response format. Constrained output has reasoning only if the
    ///     request asks for it.
    ///   - beginning: provides the model's output format and the end of the prompt.
    public init(_ chat: Chat, _ form: ResponseFormat, _ beginning: AnswerBeginning) {
        let traits = beginning.model.template
        isHeld = form != .text || chat.mustCall
        thoughts = Self.reasoningParser(chat, form, traits, beginning.promptEnd)
        tools = ToolReader(
            chat, form: chat.tools.isEmpty ? .tagged : traits.toolForm ?? .tagged,
            isFree: !isHeld && !chat.continuesAnswer)
        showsThoughts = chat.showsThoughts
    }

    /// The parser that finds the reasoning in the response to a prompt that ends with `promptEnd`.
    static func reasoningParser(
        _ chat: Chat, _ form: ResponseFormat, _ traits: ChatTemplateTraits, _ promptEnd: String
    ) -> ReasoningParser {
        let isHeld = form != .text || chat.mustCall
        let isOpen = traits.thoughts?.isOpen(behind: promptEnd) ?? false
        let canCall = !chat.tools.isEmpty && chat.toolChoice != .never && !isHeld
        // A continued message starts with neither a header nor reasoning.
        return ReasoningParser(
            chat.continuesAnswer ? nil : traits.thoughts,
            isOpen: isOpen && (!isHeld || chat.asksForThoughts) && !chat.continuesAnswer,
            callOpenings: canCall ? (traits.toolForm ?? .tagged).openingsInThoughts : [])
    }

    public mutating func read(_ text: String) -> [Piece] {
        var (pieces, thoughts) = ([Piece](), thoughts)
        defer { self.thoughts = thoughts }
        thoughts.read(text) { parts in
            pieces += tools.read(parts, showsThoughts: showsThoughts)
            return isHeld || tools.isInArgument
        }
        return pieces
    }

    /// Returns the model output that the parser was still holding back when the response ended,
    /// except for the markup of a tool call that was cut off. Such a call sets `isTruncated`.
    public mutating func finish(_ end: inout AnswerEnd) -> [Piece] {
        var stopString = ""
        if case .stopString(let text) = end.reason { stopString = text }
        if end.reason == .length, tools.acceptsCalls { thoughts.cut() }
        let rest = tools.read(thoughts.finish(), showsThoughts: showsThoughts)
        let pieces = rest + tools.finishUntagged()
        if end.reason != .stop { end.isInCall = tools.cut(before: stopString) }
        return pieces + tools.finish()
    }
}

extension ToolReader {
    /// Parses the tool calls in the response text among `parts`, and passes reasoning through.
    fileprivate mutating func read(_ parts: [ReasoningParser.Part], showsThoughts: Bool) -> [Piece]
    {
        var pieces: [Piece] = []
        for part in parts {
            switch part {
            case .thoughts(let text): if showsThoughts { pieces.append(.thoughts(text)) }
            case .text(let text): pieces += read(text)
            }
        }
        return pieces
    }
}
