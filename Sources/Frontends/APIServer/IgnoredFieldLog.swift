/// Words the log's lines about fields that requests have in vain. Each field gets one.
struct IgnoredFieldLog {
    /// The most fields that are ever logged, so that no client can fill the log or the memory.
    private static let countMaximum = 256

    private var known: Set<String> = []

    /// Returns a line if some of a request's ignored fields are new.
    mutating func note(_ fields: [String], at path: String) -> String? {
        let new = fields.filter { known.count < Self.countMaximum && known.insert($0).inserted }
        guard !new.isEmpty else { return nil }
        return
            "ignored in a request to \(path.prefix(64)): \(new.joined(separator: ", ")). Check the "
            + "spelling in the manual's list of request fields"
    }
}
