public import Transformers

/// Finds stop strings in what a model says, not in what it thinks before. The text stays as it is,
/// with all marks.
public struct ResponseStops: TextStops {
    private enum Place: Hashable, Sendable {
        /// Thoughts may begin here; or a message does.
        case beginning
        case thoughts
        /// Space behind thoughts, which is no part of the answer.
        case space
        case speech
    }

    private let form: ReasoningFormat?
    private var stops: StopStrings
    private var place: Place
    /// What can't be told yet.
    private var buffer: [UInt8] = []

    public var found: String? { stops.found }

    /// For an answer of this model to a prompt that ends with `promptEnd`.
    public init(_ texts: [String], _ model: ModelTraits, promptEnd: String) {
        self.init(texts, model.template.thoughts, promptEnd: promptEnd)
    }

    /// For an answer to a prompt that ends with `promptEnd`, by a model with this chat template.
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

    /// Goes on by what the buffer begins with; nil where that can't be told yet.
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
        case (.beginning, .messages):
            let body = Array(MessageMarks.body.utf8)
            guard let end = buffer.firstRange(of: body)?.upperBound else { return nil }
            let header = take(end)
            place = header.contains("analysis") || header.contains("to=self") ? .thoughts : .speech
            return header
        case (.thoughts, .between(let marks)): return read(upTo: marks.end, then: .space)
        case (.thoughts, .messages(let marks)): return read(upTo: marks.end, then: .beginning)
        case (.speech, .messages(let marks)): return speak(upTo: marks.end, then: .beginning)
        case (.speech, .between(let marks)):
            // Where the marks are control tokens, a model may think again later.
            guard marks.start != "<think>" else { return stops.append(take(buffer.count)) }
            return speak(upTo: marks.start, then: .thoughts)
        }
    }

    /// Up to the mark and with it; without one, what can't be part of it.
    private mutating func read(upTo mark: String, then next: Place) -> String? {
        let mark = Array(mark.utf8)
        if let range = buffer.firstRange(of: mark) {
            place = next
            return take(range.upperBound)
        }
        let count = buffer.count - buffer.heldCount(of: mark)
        return count == 0 ? nil : take(count)
    }

    /// The same, but stop strings end it.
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
