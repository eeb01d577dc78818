import Primitives

/// Parts what a model thinks from the rest of its answer, as the text grows.
///
/// However the text is cut into pieces, the parts are the same. Space around thoughts is dropped.
public struct ReasoningParser: Sendable {
    public enum Part: Hashable, Sendable {
        case thoughts(String)
        /// What the model says, and its calls.
        case text(String)
    }

    private enum State: Hashable, Sendable {
        /// Thoughts may begin here; or a message does.
        case beginning
        case thoughts
        case text
    }

    private let form: ReasoningFormat?
    /// What ends thoughts besides their own end: some models call tools without it.
    private let callOpenings: [String]
    private var state: State
    /// What can't be told yet.
    private var buffer: [UInt8] = []
    /// Whether space is dropped until something else comes.
    private var dropsSpace: Bool
    /// What stands before the next text of a kind that was told before.
    private var separator = ""
    private var hasThoughts = false
    private var hasText = false

    /// - Parameter isOpen: whether the prompt ends within thoughts.
    init(_ form: ReasoningFormat?, isOpen: Bool, callOpenings: [String]) {
        self.form = form
        self.callOpenings = callOpenings
        state = isOpen ? .thoughts : .beginning
        dropsSpace = isOpen
    }

    /// For an answer to a prompt that ends with `promptEnd`, by a model with this chat template.
    public init(chatTemplate: String?, promptEnd: String) {
        let form = ChatTemplateTraits(chatTemplate).thoughts
        self.init(form, isOpen: form?.isOpen(behind: promptEnd) ?? false, callOpenings: [])
    }

    public mutating func read(_ text: String) -> [Part] {
        guard let form else { return text.isEmpty ? [] : [.text(text)] }
        buffer += text.utf8
        var parts: [Part] = []
        while !buffer.isEmpty, step(form, &parts) {}
        return parts
    }

    /// What was held back, when the answer has ended.
    public mutating func finish() -> [Part] {
        var parts: [Part] = []
        if state == .thoughts {
            while buffer.last?.isSpace ?? false { buffer.removeLast() }
            tell(take(buffer.count), &parts)
        } else if !dropsSpace || !buffer.allSatisfy(\.isSpace) {
            // A header without a message says nothing.
            let isHeader = state == .beginning && buffer.starts(with: "<|".utf8)
            if isHeader { buffer = [] }
            state = .text
            tell(take(buffer.count), &parts)
        }
        buffer = []
        return parts
    }

    /// Goes on by what the buffer begins with; false where that can't be told yet.
    private mutating func step(_ form: ReasoningFormat, _ parts: inout [Part]) -> Bool {
        if dropsSpace {
            buffer.removeFirst(buffer.firstIndex { !$0.isSpace } ?? buffer.count)
            guard !buffer.isEmpty else { return false }
            dropsSpace = false
        }
        switch (state, form) {
        case (.beginning, .between(let marks)): return begin(marks)
        case (.beginning, .messages): return readHeader(&parts)
        case (_, .messages(let marks)):
            guard readBody(upTo: [marks.end], &parts) != nil else { return false }
            state = .beginning
        case (.thoughts, .between(let marks)):
            let ends = [marks.end] + callOpenings
            guard let end = readBody(upTo: ends, keeping: callOpenings, &parts) else {
                return false
            }
            state = .text
            dropsSpace = end == marks.end
        case (.text, .between(let marks)):
            // Where the marks are control tokens, a model may think again later.
            let isLater = marks.start != "<think>"
            let ends = isLater ? [marks.start, marks.end] : []
            guard let end = readBody(upTo: ends, &parts) else { return false }
            if end == marks.start { beginThoughts() }
        }
        return true
    }

    private mutating func beginThoughts() {
        state = .thoughts
        dropsSpace = true
        separator = hasThoughts ? "\n\n" : ""
    }

    /// Thoughts come first, or not at all.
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

    /// `<|channel|>analysis<|message|>`, ` to=user<|message|>` and the like, perhaps behind what
    /// begins a message.
    private mutating func readHeader(_ parts: inout [Part]) -> Bool {
        var scanner = ToolScanner(buffer)
        let header: String
        do throws(ToolScanner.Stop) {
            _ = try scanner.skip(MessageMarks.next)
            let start = scanner
            var isHeader = false
            for opening in ["<|channel|>", " to=", MessageMarks.body] where !isHeader {
                isHeader = try scanner.skip(opening)
            }
            guard isHeader else { throw .mismatch }
            scanner = start
            header = try scanner.text(upTo: MessageMarks.body, limit: Limits.toolNameByteCount)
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
        } else if header.contains("analysis") || recipient == "self" {
            beginThoughts()
        } else {
            state = .text
            separator = hasText ? "\n\n" : ""
        }
    }

    // MARK: bodies

    /// Tells what comes before the first of these marks, and goes behind it, unless it is one to
    /// keep. Nil where none is there yet.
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
        tell(take(count - spaceCount), &parts)
        guard let found else { return nil }
        buffer.removeFirst(spaceCount + (kept.contains(found.end) ? 0 : found.range.count))
        return found.end
    }

    private mutating func take(_ count: Int) -> String {
        defer { buffer.removeFirst(count) }
        return String(decoding: buffer[..<count], as: UTF8.self)
    }

    private mutating func tell(_ text: String, _ parts: inout [Part]) {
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

/// How a model parts what it thinks from what it says.
enum ReasoningFormat: Hashable, Sendable {
    /// Thoughts stand between two marks, of which the first may end the prompt already.
    case between(ToolCallDelimiters.Pair)
    /// An answer is several messages: thoughts, calls, and what the model says.
    case messages(MessageMarks)

    /// Nil where a chat template has no thoughts: then all is text.
    init?(_ has: (String) -> Bool) {
        let tags = [
            ("<|channel>thought", "<channel|>"), ("[THINK]", "[/THINK]"),
            ("<mm:think>", "</mm:think>"), ("<think>", "</think>"),
        ]
        if has("<|channel|>analysis") {
            self = .messages(.channels)
        } else if has("to=self<|message|>") {
            self = .messages(.recipients)
        } else if has("<think{}>"), has("':opensource'") {
            self = .between(ToolCallDelimiters.Pair("<think:opensource>", "</think:opensource>"))
        } else if let (start, end) = tags.first(where: { has($0.0) }) {
            self = .between(ToolCallDelimiters.Pair(start, end))
        } else {
            return nil
        }
    }

    /// Whether a prompt with this end has begun the thoughts.
    func isOpen(behind promptEnd: String) -> Bool {
        guard case .between(let marks) = self else { return false }
        return promptEnd.trimmed.hasSuffix(marks.start)
    }
}

/// What stands around the messages of an answer.
struct MessageMarks: Hashable, Sendable {
    /// The whole header of thoughts, and of what the model says.
    var thoughts: String
    var answer: String
    var end: String

    /// What ends a header.
    static let body = "<|message|>"
    /// What begins the next message.
    static let next = "<|start|>assistant"

    /// gpt-oss.
    static let channels = MessageMarks(
        thoughts: "<|channel|>analysis<|message|>", answer: "<|channel|>final<|message|>",
        end: "<|end|>")
    /// Muse.
    static let recipients = MessageMarks(
        thoughts: " to=self<|message|>", answer: " to=user<|message|>", end: "<|eom|>")
}
