import Grammars
public import JSON

/// Converts a tool argument written as plain text between tags to JSON, according to its schema.
struct ToolParameter: Sendable {
    private let schema: PropertySchema
    /// Whether the model marked a tool argument as a string, or nil if its format has no such mark.
    private let isMarkedText: Bool?

    /// Prepares to read the argument `name` of a call of `tool`. `attributes` is the rest of the
    /// argument's opening tag.
    init(_ name: String, of tool: Tool?, attributes: String) {
        schema = PropertySchema(name, in: tool?.parameters ?? .bool(true))
        isMarkedText = [true, false].first { attributes.contains("string=\"\($0)\"") }
    }

    /// Whether a tool argument can only be a string, and so can be streamed before it is complete.
    var isText: Bool { isMarkedText == true || schema.allowsOnlyStrings }

    private var mayBeText: Bool { isMarkedText ?? schema.allowsStrings }

    /// Converts a tool argument's value from the plain text that the model wrote to JSON. Text that
    /// could be a string is one, unless it spells another value that the schema allows.
    func json(_ written: String) -> String {
        let text = written.trimmed
        let spelled = text.withJSONWords
        if !mayBeText, Self.isNumberWithExponent(text) { return text }
        guard let value = JSONValue(strictly: spelled),
            !mayBeText || text == written && value.string == nil && schema.allows(value)
        else { return JSONText.quoted(written) }
        // Keep the model's own text, because parsing rounds long numbers.
        return String(String.UnicodeScalarView(spelled.unicodeScalars.filter { $0 != "\n" }))
    }

    /// Whether text is a JSON number with an exponent, even one beyond the range of Float64.
    private static func isNumberWithExponent(_ text: String) -> Bool {
        let parts = text.split(omittingEmptySubsequences: false) { $0 == "e" || $0 == "E" }
        return parts.count == 2 && Int(parts[1]) != nil && parts[0].last?.isNumber == true
            && JSONValue(strictly: String(parts[0]))?.number != nil
    }

    /// Finds the end of a tagged argument's value in `buffer`, which starts within the value. A
    /// closing tag ends it only if the next argument or the end of the call follows.
    ///
    /// - Returns: the number of bytes that certainly belong to the value, and the index after its
    ///   closing tag if that has arrived.
    func end(in buffer: [UInt8], _ tags: TagNotation) -> (count: Int, next: Int?) {
        let tag = Array(tags.closingTag.utf8)
        func count(before index: Int) -> Int {
            let hasOwnLine = tags.valueEnd.utf8.first == 0x0A
            return hasOwnLine && index > 0 && buffer[index - 1] == 0x0A ? index - 1 : index
        }
        var start = 0
        while let range = buffer[start...].firstRange(of: tag) {
            start = range.upperBound
            let startsLine = count(before: range.lowerBound) < range.lowerBound
            guard let isFollowed = Self.isFollowed(buffer[start...], tags, startsLine: startsLine)
            else {
                return (count(before: range.lowerBound), nil)
            }
            if isFollowed, !isInString(buffer[..<range.lowerBound]) {
                return (count(before: range.lowerBound), start)
            }
        }
        return (count(before: buffer.count - buffer.heldCount(of: tag)), nil)
    }

    /// The most whitespace that a model may put after a tool argument's closing tag, in bytes.
    private static let spaceCount = 16

    /// Whether `rest` starts with a tag that can follow a tool argument's closing tag, or nil if
    /// more input is needed to tell.
    ///
    /// Models sometimes indent that tag. In an XML file within a value, an indented opening tag is
    /// common too, so it counts only if the closing tag `startsLine` as the format prescribes.
    private static func isFollowed(_ rest: ArraySlice<UInt8>, _ tags: TagNotation, startsLine: Bool)
        -> Bool?
    {
        let gap = rest.prefix(spaceCount).prefix(while: \.isSpace)
        let isUsual = gap.count <= TagNotation.gapCount && gap.allSatisfy { $0 == 0x0A }
        let followers = isUsual || startsLine ? tags.followers : tags.callEnds
        let next = rest[gap.endIndex...]
        if followers.contains(where: { next.starts(with: $0.utf8) }) { return true }
        return followers.contains { $0.utf8.starts(with: next) } ? nil : false
    }

    /// Whether the start of a tool argument is unfinished JSON that ends inside a string, where
    /// tags have no meaning.
    private func isInString(_ start: ArraySlice<UInt8>) -> Bool {
        guard !isText, !mayBeText, JSONSpan.endsInString(start) else { return false }
        do throws(JSONError) {
            _ = try JSONValue(parsing: Array(start))
            return false
        } catch {
            return error.offset == start.count
        }
    }

    /// Escapes text for use inside a JSON string, without adding the surrounding quotes.
    static func escaped(_ text: String) -> String {
        String(JSONText.quoted(text).unicodeScalars.dropFirst().dropLast())
    }
}

extension String {
    /// The JSON spelling of Python's `None`, `True` or `False`, or else the string itself.
    var withJSONWords: String { ["None": "null", "True": "true", "False": "false"][self] ?? self }

    /// The string without leading and trailing whitespace.
    var trimmed: String {
        let scalars = unicodeScalars
        guard let first = scalars.firstIndex(where: { !$0.properties.isWhitespace }),
            let last = scalars.lastIndex(where: { !$0.properties.isWhitespace })
        else { return "" }
        return String(scalars[first...last])
    }
}

extension JSONValue {
    /// Parses text that any client can read as JSON, or returns nil. It rules out the extensions of
    /// `init(parsing:)`: `NaN`, `Infinity`, byte order marks and UTF-16.
    init?(strictly text: String) {
        guard text.utf8.first ?? 0 < 0x80, !text.utf8.contains(0),
            let value = try? JSONValue(parsing: Array(text.utf8)), value.isFinite
        else { return nil }
        self = value
    }

    private var isFinite: Bool {
        number?.isFinite ?? (array ?? object?.values ?? []).allSatisfy(\.isFinite)
    }

    /// This value serialized as JSON with spaces after separators, the style that models have seen
    /// most.
    public var text: String { JSONText.of(self, isSpaced: true) }
}
