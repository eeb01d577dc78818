public import Tables
public import Training

/// The tokenized examples in a file of training data, and a report on the file.
public struct Dataset: Sendable {
    /// The file's format, or its most frequent one if its records differ.
    public var format = DatasetFormat.plain
    /// The examples in file order. There is at least one, and each ends with a target.
    public var examples: [TrainingExample] = []
    /// The line on which each example starts, counted from 1.
    public var lines: [Int] = []
    /// Where the first example is.
    public var start: RowLocation?
    /// A number for each example, ascending from 0. The examples made from one chat share theirs.
    public var groups: [Int] = []
    /// The first `Limits.describedBadLineCount` records that gave no example.
    public var badLines: [BadLine] = []
    /// The number of all such records.
    public var badLineCount = 0
    /// Sentences for the user about how the usable records were read.
    public var notes: [String] = []
    public var omissions = Omissions()

    init() {}

    /// How to read a file of training data.
    public struct Options: Sendable {
        /// The most tokens in an example. Longer documents are cut into pieces, and longer chats
        /// are bad lines.
        public var maximumLength: Int
        /// The format to read, or nil to detect it.
        public var format: DatasetFormat?
        /// The columns to read, and the field that each stands for. Empty to go by their names.
        public var columns: [(field: String, column: String)] = []
        /// The memory that the examples may take.
        public var byteLimit = Int.max

        public init(maximumLength: Int, format: DatasetFormat? = nil) {
            (self.maximumLength, self.format) = (maximumLength, format)
        }

        /// The fields that `columns` may have.
        public static let fields = [
            "prompt", "context", "response", "system", "messages", "tools", "text",
        ]

        /// What to open the file with.
        public var hints: TableReader.Hints {
            var hints = TableReader.Hints(format: format == .plain ? .plain : nil)
            hints.knownColumns = RecordReader.knownNames + columns.map { $0.column.lowercased() }
            hints.hasHeader = columns.isEmpty || columns.contains { UInt($0.column) == nil }
            hints.startsRow = MessageReader.isMessage
            return hints
        }
    }

    /// Reads and tokenizes a table. Throws if it exceeds a limit, has no usable example, or has a
    /// column whose meaning is unclear.
    public init(_ table: inout JoinedTable, model: DatasetModel, options: Options)
        throws(DatasetError)
    {
        guard options.maximumLength >= 2 else {
            throw DatasetError("--max-length must be at least 2.")
        }
        var builder = DatasetBuilder(name: table.name, model: model, options: options)
        if table.reader.format != .plain {
            try builder.addRecords(in: &table)
        } else if options.format ?? .plain == .plain, options.columns.isEmpty {
            try builder.addDocuments(in: &table)
        } else {
            throw DatasetError(
                "\(table.reader.name) is plain text, which has no columns. If it is a table, end "
                    + "its name with .jsonl, .csv or .tsv.")
        }
        self = try builder.finish(table)
    }
}
