import Primitives

/// Separates a model's reasoning from the rest of its streaming output.
///
/// The result does not depend on how the input is chunked. Whitespace around reasoning is dropped.
public struct ReasoningParser: Sendable {
    /// A fragment of a model's output, classified as reasoning or response text.
    public enum Part: Hashable, Sendable {
        case thoughts(String)
        /// Model output that is not reasoning: response text, including unparsed tool calls.
        case text(String)
    }

    /// The section of a model's output that the reasoning parser is in.
    private enum State: Hashable, Sendable {
        /// The parser is at a point in the model's output where reasoning or a new message may
        /// start.
        case beginning
        case thoughts
        case text
    }

    private let form: ReasoningFormat?
    /// The delimiters that open a tool call. They also end a reasoning block, for models that omit
    /// its closing delimiter.
    private let callOpenings: [String]
    private var state: State
    /// Model output that is held back until it can be classified as reasoning or response text.
    private var buffer: [UInt8] = []
    /// Whether the parser is skipping the whitespace that follows a reasoning delimiter.
    private var dropsSpace: Bool
    /// The blank line to emit before the next fragment when a model resumes its reasoning or its
    /// response text after an interruption. Empty otherwise.
    private var separator = ""
    private var hasThoughts = false
    private var hasText = false

    /// Whether the model's output so far ends inside its reasoning.
    var isInThoughts: Bool { state == .thoughts }
    var isAtBeginning: Bool { state == .beginning }

    /// Creates a parser that separates reasoning in the format `form` from a model's other output.
    ///
    /// - Parameter isOpen: whether the prompt ends inside a reasoning block.
    init(_ form: ReasoningFormat?, isOpen: Bool, callOpenings: [String]) {
        self.form = form
        self.callOpenings = callOpenings
        state = isOpen ? .thoughts : .beginning
        dropsSpace = isOpen
    }

    /// Creates a reasoning parser for the response to a prompt that ends with `promptEnd`. The
    /// reasoning delimiters are detected from the chat template.
    public init(chatTemplate: String?, promptEnd: String) {
        let form = ChatTemplateTraits(chatTemplate).thoughts
        self.init(form, isOpen: form?.isOpen(behind: promptEnd) ?? false, callOpenings: [])
    }

    public mutating func read(_ text: String) -> [Part] {
        var parts: [Part] = []
        read(text) { more in
            parts += more
            return false
        }
        return parts
    }

    /// Classifies more of a model's output as reasoning or response text.
    ///
    /// - Parameter take: receives the fragments, and returns whether the response text so far ends
    ///   inside a value, where a reasoning delimiter is ordinary text.
    mutating func read(_ text: String, take: ([Part]) -> Bool) {
        guard let form else {
            _ = take(text.isEmpty ? [] : [.text(text)])
            return
        }
        buffer += text.utf8
        var canContinue = true
        while canContinue, !buffer.isEmpty {
            var parts: [Part] = []
            canContinue = step(form, &parts) { take(exchange(&$0, with: [])) }
            _ = take(parts)
        }
    }

    /// Drops a delimiter or header that the end of a response has cut off.
    mutating func cut() { if !buffer.allSatisfy(\.isSpace) { buffer = [] } }

    /// Returns the model output that the parser was still holding back when the response ended.
    public mutating func finish() -> [Part] {
        var parts: [Part] = []
        if state == .thoughts {
            while buffer.last?.isSpace ?? false { buffer.removeLast() }
            emit(take(buffer.count), &parts)
        } else if !dropsSpace || !buffer.allSatisfy(\.isSpace) {
            // Drop a header that has no message.
            let isHeader = state == .beginning && buffer.starts(with: "<|".utf8)
            if isHeader { buffer = [] }
            state = .text
            emit(take(buffer.count), &parts)
        }
        buffer = []
        return parts
    }

    /// Classifies the start of the buffered model output as reasoning or response text. Returns
    /// false if more input is needed. `isInValue` consumes the fragments so far, and tells whether
    /// they end inside a value.
    private mutating func step(
        _ form: ReasoningFormat, _ parts: inout [Part], isInValue: (inout [Part]) -> Bool
    ) -> Bool {
        if dropsSpace {
            buffer.removeFirst(buffer.firstIndex { !$0.isSpace } ?? buffer.count)
            guard !buffer.isEmpty else { return false }
            dropsSpace = false
        }
        switch (state, form) {
        case (.beginning, .between(let marks)): return begin(marks)
        case (.beginning, .messages(let marks)): return readHeader(marks, &parts)
        case (_, .messages(let marks)):
            guard readBody(upTo: [marks.end], &parts) != nil else { return false }
            if state == .text, isInValue(&parts) {
                emit(marks.end, &parts)
            } else {
                state = .beginning
            }
        case (.thoughts, .between(let marks)):
            let ends = [marks.end] + callOpenings
            guard let end = readBody(upTo: ends, keeping: callOpenings, &parts) else {
                return false
            }
            state = .text
            dropsSpace = end == marks.end
        case (.text, .between(let marks)):
            // A model whose delimiters are control tokens may resume reasoning later.
            let isLater = marks.start != "<think>"
            let ends = isLater ? [marks.start, marks.end] : []
            guard let end = readBody(upTo: ends, &parts) else { return false }
            if isInValue(&parts) {
                emit(end, &parts)
            } else if end == marks.start {
                beginThoughts()
            }
        }
        return true
    }

    private mutating func beginThoughts() {
        state = .thoughts
        dropsSpace = true
        separator = hasThoughts ? "\n\n" : ""
    }

    /// Checks whether a model's output starts with a reasoning block, and enters it if so. Returns
    /// false if more input is needed to tell.
    private mutating func begin(_ marks: ToolCallDelimiters.Pair) -> Bool {
        let start = Array(marks.start.utf8)
        let rest = buffer.drop(while: \.isSpace)
        if rest.starts(with: start) {
            buffer = Array(rest.dropFirst(start.count))
            beginThoughts()
        } else if start.starts(with: rest) {
            return false
        } else {
            state = .text
        }
        return true
    }

    // MARK: messages

    /// Parses a message header in a model's output, such as gpt-oss's
    /// `<|channel|>analysis<|message|>` or Muse's ` to=user<|message|>`. A start-of-message marker
    /// may precede it.
    private mutating func readHeader(_ marks: MessageMarks, _ parts: inout [Part]) -> Bool {
        var scanner = ToolScanner(buffer)
        let header: String
        do throws(ToolScanner.Stop) {
            _ = try scanner.skip(marks.next)
            let start = scanner.index
            var isHeader = false
            for opening in marks.openings where !isHeader { isHeader = try scanner.skip(opening) }
            guard isHeader else { throw .mismatch }
            guard let end = marks.endOfHeader(in: buffer[start...]) else {
                throw buffer.count - start > Limits.toolNameByteCount ? .mismatch : .incomplete
            }
            (header, scanner.index) = (String(decoding: buffer[start..<end], as: UTF8.self), end)
        } catch {
            guard error == .mismatch else { return false }
            state = .text
            return true
        }
        buffer.removeFirst(scanner.index)
        begin(header, &parts)
        return true
    }

    private mutating func begin(_ header: String, _ parts: inout [Part]) {
        let recipient = header.split(separator: "to=", maxSplits: 1).dropFirst().first?
            .prefix { $0 != " " && $0 != "<" }
        if let recipient, recipient.hasPrefix("functions.") {
            state = .text
            separator = ""
            parts.append(.text("<|channel|>commentary to=\(recipient)" + MessageMarks.body))
        } else if header.hasSuffix(ToolCallDelimiters.inkling.call.start) {
            (state, separator) = (.text, "")
            parts.append(.text(ToolCallDelimiters.inkling.call.start))
        } else if MessageMarks.beginsThoughts(header) {
            beginThoughts()
        } else {
            state = .text
            separator = hasText ? "\n\n" : ""
        }
    }

    // MARK: bodies

    /// Emits the buffered model output before the first delimiter in `ends`, and consumes the
    /// delimiter unless it is in `kept`. Returns the delimiter, or nil if none has arrived.
    private mutating func readBody(
        upTo ends: [String], keeping kept: [String] = [], _ parts: inout [Part]
    ) -> String? {
        let found = ends.compactMap { end in
            buffer.firstRange(of: Array(end.utf8)).map { (range: $0, end: end) }
        }.min { $0.range.lowerBound < $1.range.lowerBound }
        let held = ends.map { buffer.heldCount(of: Array($0.utf8)) }.max() ?? 0
        let count = found?.range.lowerBound ?? buffer.count - held
        var spaceCount = 0
        if state == .thoughts {
            while spaceCount < count, buffer[count - spaceCount - 1].isSpace { spaceCount += 1 }
        }
        emit(take(count - spaceCount), &parts)
        guard let found else { return nil }
        buffer.removeFirst(spaceCount + (kept.contains(found.end) ? 0 : found.range.count))
        return found.end
    }

    private mutating func take(_ count: Int) -> String {
        defer { buffer.removeFirst(count) }
        return String(decoding: buffer[..<count], as: UTF8.self)
    }

    private mutating func emit(_ text: String, _ parts: inout [Part]) {
        guard !text.isEmpty else { return }
        let whole = separator + text
        separator = ""
        if state == .thoughts {
            hasThoughts = true
            parts.append(.thoughts(whole))
        } else {
            hasText = true
            parts.append(.text(whole))
        }
    }
}

/// The way a model delimits reasoning in its output.
enum ReasoningFormat: Hashable, Sendable {
    /// The model writes its reasoning between two delimiters, such as `<think>` and `</think>`. The
    /// prompt may already end with the first.
    case between(ToolCallDelimiters.Pair)
    /// The model writes a series of messages with headers, as gpt-oss does: reasoning, tool calls
    /// and the final response.
    case messages(MessageMarks)

    /// Detects a model's reasoning format from its chat template, whose source `has` searches.
    /// Returns nil if the template has no reasoning.
    init?(_ has: (String) -> Bool) {
        let tags = [
            ("<|channel>thought", "<channel|>"), ("[THINK]", "[/THINK]"),
            ("<mm:think>", "</mm:think>"), ("<think>", "</think>"),
        ]
        if has("<|channel|>analysis") {
            self = .messages(.channels)
        } else if has("to=self<|message|>") {
            self = .messages(.recipients)
        } else if has("<|content_thinking|>") {
            self = .messages(.contents)
        } else if has("<think{}>"), has("':opensource'") {
            self = .between(ToolCallDelimiters.Pair("<think:opensource>", "</think:opensource>"))
        } else if let (start, end) = tags.first(where: { has($0.0) }) {
            self = .between(ToolCallDelimiters.Pair(start, end))
        } else {
            return nil
        }
    }

    /// Whether a prompt that ends with `promptEnd` has opened a reasoning block.
    func isOpen(behind promptEnd: String) -> Bool {
        guard case .between(let marks) = self else { return false }
        return promptEnd.trimmed.hasSuffix(marks.start)
    }
}
