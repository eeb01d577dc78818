public import Tables

/// Shows the first item of a run before any work starts, so that a misread input is noticed.
public struct ItemPreview: CustomStringConvertible {
    /// Such as `The first text (line 2 of a.csv):`.
    public let heading: String
    private let text: String

    /// - Parameter remark: Follows the location, after a comma.
    public init(_ noun: String, at location: RowLocation?, remark: String? = nil, text: String) {
        let (place, rest) = (location.map { " (\($0))" } ?? "", remark.map { ", \($0)" } ?? "")
        heading = ControlCharacters.escaped("The first \(noun)\(place)\(rest):")
        self.text = text
    }

    /// The heading and the text, which is shortened, indented and safe for a terminal.
    public var description: String {
        let scalars = text.unicodeScalars
        let shown =
            scalars.dropFirst(2_000).isEmpty
            ? text : "\(String(scalars.prefix(1_000))) […] \(String(scalars.suffix(1_000)))"
        let lines = ControlCharacters.escaped(shown)
            .split(separator: "\n", omittingEmptySubsequences: false)
        return ([heading] + lines.map { "  | " + $0 }).joined(separator: "\n")
    }
}
