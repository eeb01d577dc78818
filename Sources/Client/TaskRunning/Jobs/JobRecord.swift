import JSON
import Platform

/// The hidden file in a job's output directory that says whose results these are.
public struct JobRecord {
    typealias Fields = [(field: String, value: String)]

    static let name = ".bored-job"
    /// What the field `values` says of a job whose results have keys. Older releases expect a hash
    /// there, and so leave the directory alone.
    static let (valueSeeds, numberSeeds) = ("keyed", "keyed, seeded by number")

    private let path: String
    private let saved: JSONValue?
    private let hasResults: Bool

    public init(in path: String) {
        self.path = path
        saved =
            path.isEmpty
            ? nil : try? JSONValue(parsing: Files.read(path + "/" + Self.name, limit: 4_096) ?? [])
        var isFound = false
        try? JobDirectory.forEachResult(in: path) { _ in isFound = true }
        hasResults = isFound
    }

    /// Whether a release before the wasm-2 profile began the job.
    public var isOfFirstProfile: Bool {
        hasResults && ["each", "steps"].contains(saved?["mode"]?.string)
    }

    /// Whether a release without keys began the job.
    var seedsByNumber: Bool {
        let seeds = saved?["values"]?.string
        return hasResults
            ? seeds != Self.valueSeeds
            : seeds == Self.numberSeeds && Files.isDirectory(JobDirectory.earlier(in: path))
    }

    func differences(from fields: Fields) -> [String] {
        fields.filter { saved?[$0.field]?.string != $0.value }.map(\.field)
    }

    /// Throws if the directory has numbered files that are not this job's results.
    func check(_ job: JobPlan) throws(OutputError) {
        guard hasResults else { return }
        guard let saved else {
            throw .unusable(
                "\(path) has files with numbers as names that are not a job's results. Use a "
                    + "different --output.")
        }
        let isKeyed = [Self.valueSeeds, Self.numberSeeds].contains(saved["values"]?.string)
        let changed = differences(from: isKeyed ? job.identity : job.olderIdentity)
        guard changed.isEmpty else { throw refusal(changed.joined(separator: ", ")) }
    }

    func refusal(_ difference: String) -> OutputError {
        .unusable(
            "\(path) holds the results of another job (different \(difference)). Use a different "
                + "--output, or delete those results.")
    }

    /// Replaces the record in one write. A rename would leave the lock behind.
    static func write(_ fields: Fields, to file: borrowing File) throws(SystemError) {
        var line = JSONLine()
        for (field, value) in fields { line.add(field, value) }
        let bytes = Array((line.text + "\n").utf8)
        let padding = [UInt8](
            repeating: 0x20, count: max(0, min(try file.byteCount, 4_096) - bytes.count))
        try file.write(bytes + padding, at: 0)
        try file.resize(bytes.count)
        try? file.synchronize()
    }
}
