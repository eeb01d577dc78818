import Primitives

/// What a run leaves out of its input: how many of each kind, and the names of the first few.
public struct Omissions: Sendable {
    /// The raw values are the nouns of the report, which has them in this order.
    public enum Kind: String, CaseIterable, Sendable {
        case file
        case hiddenFile = "hidden file"
        case directory
        case emptyFile = "empty file"
        case column = "unused column"
        /// A job's list of values, which has no name.
        case list = "unused list"
        case badRow = "bad row"
        case blankRow = "blank row"
        case repeatedHeader = "repeated header"

        fileprivate var nameLimit: Int {
            self == .column ? Limits.namedColumnCount : Limits.namedOmissionCount
        }
    }

    private var entries: [Kind: (count: Int, names: [String])] = [:]
    /// Whether a byte order mark was removed inside CSV, TSV or plain text. It is no content, so
    /// the report does not have it.
    public var hasInnerMarks = false

    public init() {}

    public mutating func add(_ kind: Kind, _ name: @autoclosure () -> String) {
        var entry = entries[kind] ?? (0, [])
        if entry.count < kind.nameLimit { entry.names.append(name()) }
        entries[kind] = (entry.count + 1, entry.names)
    }

    public mutating func add(_ kind: Kind, at location: RowLocation) {
        add(kind, location.description)
    }

    public mutating func add(_ later: Omissions) {
        entries.merge(later.entries) { ($0.count + $1.count, $0.names + $1.names) }
        for kind in Kind.allCases {
            entries[kind] = entries[kind].map { ($0.count, Array($0.names.prefix(kind.nameLimit))) }
        }
        hasInnerMarks = hasInnerMarks || later.hasInnerMarks
    }

    /// One for each kind, such as `2 files: a/LICENSE, a/_SUCCESS`.
    public var phrases: [String] {
        Kind.allCases.compactMap { kind in
            guard let (count, names) = entries[kind] else { return nil }
            let plural = kind == .directory ? "directories" : kind.rawValue + "s"
            return "\(count) \(count == 1 ? kind.rawValue : plural): "
                + Self.list(names, of: count)
        }
    }

    /// Lists the first of `count` names, and says how many others there are.
    public static func list(_ names: some Collection<String>, of count: Int) -> String {
        names.joined(separator: ", ")
            + (count > names.count ? " and \(count - names.count) more" : "")
    }
}
