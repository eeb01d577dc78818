public import Training

/// The tokenized examples in a file of training data, and a report on the file.
public struct Dataset: Sendable {
    /// The file's format, or its most frequent one if its records differ.
    public var format = DatasetFormat.plain
    /// The examples in file order. There is at least one, and each ends with a target.
    public var examples: [TrainingExample] = []
    /// The line on which each example starts, counted from 1.
    public var lines: [Int] = []
    /// A number for each example, ascending from 0. The examples made from one chat share theirs.
    public var groups: [Int] = []
    /// The first `Limits.describedBadLineCount` records that gave no example.
    public var badLines: [BadLine] = []
    /// The number of all such records.
    public var badLineCount = 0
    /// Sentences for the user about how the usable records were read.
    public var notes: [String] = []

    init() {}

    /// Reads and tokenizes a file. Throws if it is of an unsupported kind, exceeds a limit or has
    /// no usable example.
    ///
    /// - Parameters:
    ///   - name: The file's name, for messages and as a hint at its format.
    ///   - maximumLength: The most tokens in an example. Longer documents are cut into pieces, and
    ///     longer chats are bad lines.
    ///   - format: The format to read, or nil to detect it.
    public init(
        _ bytes: [UInt8], name: String, model: DatasetModel, maximumLength: Int,
        format: DatasetFormat? = nil
    ) throws(DatasetError) {
        guard maximumLength >= 2 else { throw DatasetError("--max-length must be at least 2.") }
        let text = try FileText(bytes, name: name)
        var builder = DatasetBuilder(name: name, model: model, maximumLength: maximumLength)
        if format == nil ? try text.hasRecords() : format != .plain {
            try builder.addRecords(in: text.bytes, format: format)
        } else {
            try builder.addDocument(text.bytes)
        }
        self = try builder.finish()
    }
}
