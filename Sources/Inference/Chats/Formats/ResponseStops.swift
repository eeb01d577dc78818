public import Transformers

/// Matches stop strings in a model's response but not in its reasoning. The text passes through
/// unchanged, including delimiters.
public struct ResponseStops: TextStops {
    /// The section of a model's output that the stop string matcher is in.
    private enum Place: Hashable, Sendable {
        /// The matcher is at a point in the model's output where reasoning or a new message may
        /// start.
        case beginning
        case thoughts
        /// The matcher is in the whitespace after reasoning, where stop strings do not apply.
        case space
        case speech
    }

    private let form: ReasoningFormat?
    private var stops: StopStrings
    private var place: Place
    /// Model output that is held back until it can be classified as reasoning or response text.
    private var buffer: [UInt8] = []

    public var found: String? { stops.found }
    public var isSuspended: Bool {
        get { stops.isSuspended }
        set { stops.isSuspended = newValue }
    }
    /// Whether the model may reason, so that a stop string does not count everywhere.
    package var skipsReasoning: Bool { form != nil }

    /// Creates a stop string matcher for the response of `model` to a prompt that ends with
    /// `promptEnd`.
    public init(_ texts: [String], _ model: ModelTraits, promptEnd: String) {
        self.init(texts, model.template.thoughts, promptEnd: promptEnd)
    }

    /// Creates a stop string matcher for the response to a prompt that ends with `promptEnd`. The
    /// reasoning delimiters are detected from the chat template.
    public init(_ texts: [String], chatTemplate: String?, promptEnd: String) {
        self.init(texts, ChatTemplateTraits(chatTemplate).thoughts, promptEnd: promptEnd)
    }

    private init(_ texts: [String], _ form: ReasoningFormat?, promptEnd: String) {
        self.form = form
        stops = StopStrings(texts)
        place = form?.isOpen(behind: promptEnd) ?? false ? .thoughts : .beginning
    }

    public mutating func append(_ text: String) -> String {
        guard let form else { return stops.append(text) }
        guard found == nil else { return "" }
        buffer += text.utf8
        var shown = ""
        while !buffer.isEmpty, found == nil, let more = step(form) { shown += more }
        return shown
    }

    public mutating func finish() -> String {
        guard found == nil else { return "" }
        let rest = take(buffer.count)
        return (place == .speech ? stops.append(rest) : rest) + stops.finish()
    }

    /// Scans the start of the buffered model output, matching stop strings outside reasoning.
    /// Returns the text to emit, or nil if more input is needed.
    private mutating func step(_ form: ReasoningFormat) -> String? {
        switch (place, form) {
        case (.space, _):
            let count = buffer.firstIndex { !$0.isSpace } ?? buffer.count
            if count < buffer.count { place = .speech }
            return take(count)
        case (.beginning, .between(let marks)):
            let rest = buffer.drop(while: \.isSpace)
            let start = Array(marks.start.utf8)
            if rest.starts(with: start) {
                place = .thoughts
                return take(rest.startIndex + start.count)
            }
            guard !start.starts(with: rest) else { return nil }
            place = .speech
            return ""
        case (.beginning, .messages(let marks)):
            guard let end = marks.endOfHeader(in: buffer[...]) else { return nil }
            let header = take(end)
            place = MessageMarks.beginsThoughts(header) ? .thoughts : .speech
            return header
        case (.thoughts, .between(let marks)): return read(upTo: marks.end, then: .space)
        case (.thoughts, .messages(let marks)): return read(upTo: marks.end, then: .beginning)
        case (.speech, .messages(let marks)): return speak(upTo: marks.end, then: .beginning)
        case (.speech, .between(let marks)):
            // A model whose delimiters are control tokens may resume reasoning later.
            guard marks.start != "<think>" else { return stops.append(take(buffer.count)) }
            return speak(upTo: marks.start, then: .thoughts)
        }
    }

    /// Passes a model's reasoning through without matching stop strings, up to and including the
    /// delimiter `mark`. A partially received delimiter is held back.
    private mutating func read(upTo mark: String, then next: Place) -> String? {
        let mark = Array(mark.utf8)
        if let range = buffer.firstRange(of: mark) {
            place = next
            return take(range.upperBound)
        }
        let count = buffer.count - buffer.heldCount(of: mark)
        return count == 0 ? nil : take(count)
    }

    /// Passes response text through the stop string matcher, up to and including the delimiter
    /// `mark`. A partially received delimiter is held back.
    private mutating func speak(upTo mark: String, then next: Place) -> String? {
        let bytes = Array(mark.utf8)
        guard let range = buffer.firstRange(of: bytes) else {
            let count = buffer.count - buffer.heldCount(of: bytes)
            return count == 0 ? nil : stops.append(take(count))
        }
        let said = stops.append(take(range.lowerBound)) + stops.finish()
        guard found == nil else { return said }
        place = next
        return said + take(bytes.count)
    }

    private mutating func take(_ count: Int) -> String {
        defer { buffer.removeFirst(count) }
        return String(decoding: buffer[..<count], as: UTF8.self)
    }
}
