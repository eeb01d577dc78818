import Foundation

/// A problem that the `bored-tidy` linter found, with its file and line. A warning is printed but
/// does not fail the check.
struct Finding: Comparable, CustomStringConvertible {
    var path: String
    var line: Int
    var message: String
    var isWarning = false

    var description: String { "\(path):\(line): \(isWarning ? "warning: " : "")\(message)" }

    static func < (left: Finding, right: Finding) -> Bool {
        (left.path, left.line, left.message) < (right.path, right.line, right.message)
    }
}

/// A lint rule: a forbidden regular expression, and the reason for forbidding it.
struct Rule {
    private let expression: NSRegularExpression
    let reason: String

    /// Compiles a lint rule's regular expression. Traps if it is invalid, since all patterns are
    /// literals in this program.
    init(_ pattern: String, _ reason: String) {
        guard
            let expression = try? NSRegularExpression(pattern: pattern, options: .anchorsMatchLines)
        else {
            fatalError("not a regular expression: \(pattern)")
        }
        self.expression = expression
        self.reason = reason
    }

    /// Whether any line of a file may break the rule. This is much faster than a search of each.
    func concerns(_ text: String) -> Bool {
        expression.firstMatch(in: text, range: NSRange(0..<text.utf16.count)) != nil
    }

    /// The first part of `text` that matches the lint rule's forbidden pattern, or nil.
    func violation(in text: String) -> String? {
        let whole = NSRange(location: 0, length: text.utf16.count)
        guard let match = expression.firstMatch(in: text, range: whole),
            let range = Range(match.range, in: text)
        else { return nil }
        return text[range].trimmingCharacters(in: .whitespaces)
    }
}
