/// Follows a response's text, and chooses some of its tokens in the model's place.
public protocol TokenForcing: Sendable {
    /// Returns the response's next token, or nil to let the model choose it.
    mutating func nextToken() -> Int?
    /// Takes the text that a token has added to the response.
    mutating func read(_ text: String)
}

/// A stop condition that is evaluated on a response's streamed text.
public protocol TextStops: Sendable {
    /// The text that matched a stop condition and ended the response, if any.
    var found: String? { get }
    /// Whether stop strings pass as ordinary text, because the response is still too short.
    var isSuspended: Bool { get set }
    /// Checks more of a response's text for a stop condition, and returns the part that can be
    /// streamed because it cannot belong to a match.
    mutating func append(_ text: String) -> String
    /// Ends a response's text and returns whatever was held back as a possible start of a stop
    /// match.
    mutating func finish() -> String
}

/// Finds the first stop string in streamed text, holding back any suffix that could be the start of
/// one.
public struct StopStrings: TextStops {
    private let patterns: [[UInt8]]
    private var held: [UInt8] = []
    /// The stop string that was found in the response, if any.
    public private(set) var found: String?
    public var isFound: Bool { found != nil }
    public var isSuspended = false

    public init(_ texts: [String]) {
        precondition(texts.allSatisfy { !$0.isEmpty })
        patterns = texts.map { Array($0.utf8) }
    }

    /// Scans more of a response's text for stop strings, and returns the part that can be streamed.
    /// Returns nothing once a stop string has matched.
    public mutating func append(_ text: String) -> String {
        guard !isFound else { return "" }
        guard !patterns.isEmpty else { return text }
        return append(bytes: text.utf8)
    }

    @discardableResult
    mutating func append(bytes: some Sequence<UInt8>) -> String {
        held.append(contentsOf: bytes)
        return scan(isComplete: false)
    }

    /// Ends a response and returns the text that was held back as a possible start of a stop
    /// string, up to any complete stop string in it.
    public mutating func finish() -> String { isFound ? "" : scan(isComplete: true) }

    /// Returns a response's buffered text up to the first full or partial match of a stop string.
    private mutating func scan(isComplete: Bool) -> String {
        var shownCount = 0
        while shownCount < held.count {
            if !isSuspended,
                let pattern = patterns.first(where: { matches($0, at: shownCount) == .whole })
            {
                found = String(decoding: pattern, as: UTF8.self)
                return release(shownCount, keepRest: false)
            }
            if !isComplete,
                patterns.contains(where: { matches($0, at: shownCount) == .beginning })
            {
                break
            }
            shownCount += 1
        }
        return release(shownCount, keepRest: true)
    }

    /// Whether none, the beginning or all of a stop string matches at an offset in a response's
    /// text.
    private enum Match { case none, beginning, whole }

    private func matches(_ pattern: [UInt8], at start: Int) -> Match {
        let count = min(pattern.count, held.count - start)
        for index in 0..<count where held[start + index] != pattern[index] { return .none }
        return count == pattern.count ? .whole : .beginning
    }

    private mutating func release(_ count: Int, keepRest: Bool) -> String {
        let shown = String(decoding: held[..<count], as: UTF8.self)
        held.removeSubrange(..<(keepRest ? count : held.count))
        return shown
    }
}
