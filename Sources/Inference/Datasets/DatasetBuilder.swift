import Primitives
import Tables
import Tokenizers
import Training

/// Encodes the records of a file one by one, and collects the examples and what to tell the user.
struct DatasetBuilder {
    private let name: String
    private let model: DatasetModel
    private let options: Dataset.Options
    private var dataset = Dataset()
    private var (tokenCount, groupCount) = (0, 0)
    private var formatCounts: [DatasetFormat: Int] = [:]
    private var remarks: [Remark: (first: RowLocation, count: Int)] = [:]
    private var unused = UnusedFields()
    /// The file that is being read, which differs from `name` if there are several.
    private var file = ""
    /// The records that a higher maximum length would admit.
    private var overlong = (count: 0, length: 0)

    init(name: String, model: DatasetModel, options: Dataset.Options) {
        (self.name, self.model, self.options) = (name, model, options)
    }

    private var maximumLength: Int { options.maximumLength }

    private func reading<Value>(_ body: () throws(TableError) -> Value) throws(DatasetError)
        -> Value
    {
        do { return try body() } catch { throw DatasetError(error.description) }
    }

    mutating func addRecords(in table: inout JoinedTable) throws(DatasetError) {
        while let row = try reading({ () throws(TableError) in try table.next() }) {
            var content: String?
            file = row.file
            do throws(Problem) {
                let record = try row.value.mapError(Problem.init).get()
                var reader = try RecordReader(record, columns: options.columns)
                let (format, sample) = try reader.read(as: options.format)
                try add(sample, format: format, line: row.line)
                unused.add(reader, sample, at: row.location)
                if options.format == nil { content = reader.ignoredContentName(beside: format) }
                if let content { throw Problem(unused: content, beside: format) }
            } catch {
                let bad = add(error, line: row.line, item: row.item)
                if content != nil { throw DatasetError("Cannot tell how to read \(name). \(bad)") }
                if row.hidesOthers {
                    throw DatasetError("\(file) can't be read to its end. \(bad)")
                }
            }
            try checkSize()
        }
    }

    /// Adds each file as a document.
    mutating func addDocuments(in table: inout JoinedTable) throws(DatasetError) {
        repeat {
            file = table.reader.name
            guard table.reader.format == .plain else {
                throw DatasetError(
                    "\(file) is a table, but \(table.files[0]) is plain text. Give files of one "
                        + "kind."
                )
            }
            if options.format == nil, let format = table.reader.suspectedFormat {
                throw DatasetError(
                    "\(file) has separators as a table does. End its name with .\(format), or add "
                        + "--format plain to learn it as one text.")
            }
            try addDocument(in: &table.reader)
        } while try reading({ () throws(TableError) in try table.openNextFile() })
    }

    /// Adds a whole file as one document. A line with invalid UTF-8 is bad, and becomes empty.
    private mutating func addDocument(in table: inout TableReader) throws(DatasetError) {
        let limit = min(Limits.datasetByteCount, options.byteLimit / 8)
        guard let text = try reading({ () throws(TableError) in try table.wholeText(limit: limit) })
        else {
            guard limit == Limits.datasetByteCount else { throw outOfMemory }
            throw DatasetError("\(file) is larger than \(limit >> 20) MiB. Use a part of it.")
        }
        guard !text.allSatisfy(isSpace) || file != name else {
            throw DatasetError("\(name) is empty. Add examples to it.")
        }
        var valid: [UInt8] = []
        var (start, line) = (0, 1)
        while start < text.count {
            let end = text[start...].firstIndex(of: lineFeed) ?? text.count
            if String(validating: text[start..<end], as: UTF8.self) == nil {
                add(Problem(.notUTF8), line: line)
            } else {
                let unmarked = droppingMarks(text[start..<end])
                if unmarked.startIndex > start { dataset.omissions.hasInnerMarks = true }
                valid += unmarked
            }
            if end < text.count { valid.append(lineFeed) }
            (start, line) = (end + 1, line + 1)
        }
        guard !valid.allSatisfy(isSpace) else { return dataset.omissions.add(.emptyFile, file) }
        do { try addDocument(valid, format: .plain, line: 1) } catch { add(error, line: 1) }
        try checkSize()
    }

    private mutating func add(_ sample: Sample, format: DatasetFormat, line: Int) throws(Problem) {
        switch sample {
        case .document(let text): try addDocument(Array(text.utf8), format: format, line: line)
        case .chat(let chat):
            let (examples, remarks) = try ChatEncoder(model: model, maximumLength: maximumLength)
                .encode(chat)
            for example in examples { add(example, line: line) }
            groupCount += 1
            count(format, remarks, line: line)
        }
    }

    private mutating func addDocument(
        _ text: [UInt8], format: DatasetFormat, line: Int
    ) throws(Problem) {
        let (pieces, remarks) = try DocumentEncoder(model: model, maximumLength: maximumLength)
            .encode(text)
        count(format, remarks, line: line)
        var line = line
        for piece in pieces {
            add(piece, line: line)
            groupCount += 1
            guard format == .plain else { continue }
            // The last token is the next piece's first.
            for id in piece.ids.dropLast() {
                line += model.tokenizer.bytes(of: id, skipSpecial: true).count { $0 == lineFeed }
            }
        }
    }

    private mutating func add(_ example: TrainingExample, line: Int) {
        dataset.examples.append(example)
        dataset.start = dataset.start ?? RowLocation(file: file, line: line)
        dataset.lines.append(line)
        dataset.groups.append(groupCount)
        tokenCount += example.ids.count
    }

    private mutating func count(_ format: DatasetFormat, _ found: Set<Remark>, line: Int) {
        formatCounts[format, default: 0] += 1
        for remark in found {
            remarks[remark, default: (RowLocation(file: file, line: line), 0)].count += 1
        }
    }

    @discardableResult
    private mutating func add(_ problem: Problem, line: Int, item: Int? = nil) -> BadLine {
        let bad = BadLine(
            file: file == name ? nil : file, line: line, item: item, cause: problem.cause,
            remedy: problem.remedy)
        dataset.badLineCount += 1
        dataset.omissions.add(.badRow, at: RowLocation(file: file, line: line, item: item))
        if dataset.badLines.count < Limits.describedBadLineCount { dataset.badLines.append(bad) }
        if let length = problem.neededLength {
            overlong = (overlong.count + 1, max(overlong.length, length))
        }
        return bad
    }

    private var outOfMemory: DatasetError {
        DatasetError(
            "\(name) does not fit in the \(options.byteLimit >> 20) MiB of memory that are "
                + "available for examples. Use a part of it, or allow more memory.")
    }

    private func checkSize() throws(DatasetError) {
        // This includes the copies with which a run plans its batches and identifies itself.
        guard 16 * tokenCount + 400 * dataset.examples.count <= options.byteLimit else {
            throw outOfMemory
        }
        let (tokens, examples) = (Limits.datasetTokenCount, Limits.datasetExampleCount)
        guard tokenCount > tokens || dataset.examples.count > examples else { return }
        let limit = tokenCount > tokens ? "\(tokens) tokens" : "\(examples) examples"
        throw DatasetError("\(name) has more than \(limit). Use a part of it.")
    }

    // MARK: the report

    /// Throws if no record was usable.
    func finish(_ table: JoinedTable) throws(DatasetError) -> Dataset {
        let formats = DatasetFormat.allCases.compactMap { format in
            formatCounts[format].map { (format: format, count: $0) }
        }
        guard let commonest = formats.max(by: { $0.count < $1.count }) else {
            let reasons = dataset.badLines.prefix(3).map(\.description) + lengthNote
            throw DatasetError(
                reasons.isEmpty
                    ? "\(name) has no examples. Add some to it."
                    : (["\(name) has no usable example."] + reasons).joined(separator: "\n"))
        }
        if options.format == nil, let problem = unused.problem(beside: commonest.format) {
            throw DatasetError(
                "Cannot tell how to read \(name). \(problem.cause) \(problem.remedy)")
        }
        if options.format == nil, let (first, _) = remarks[.reasoningLeftOut] {
            throw DatasetError(
                "\(first.capitalized) has reasoning, which the model's chat template leaves "
                    + "out. Put it in the response's content between <think> and </think>, or "
                    + "train without it with --format \(commonest.format.rawValue).")
        }
        var dataset = dataset
        dataset.format = commonest.format
        if formats.count > 1 {
            let counts = formats.map { "\($0.format) (\($0.count))" }.joined(separator: ", ")
            dataset.notes.append("The file mixes formats: \(counts).")
        }
        if formats.contains(where: { $0.format != .text && $0.format != .plain }) {
            dataset.notes += templateNote
        }
        for remark in Remark.allCases {
            guard let (first, count) = remarks[remark] else { continue }
            let others = count > 1 ? " and \(count - 1) more" : ""
            let place = first.file == name ? "Line \(first.line)" : first.capitalized
            dataset.notes.append(remark.note(at: place + others))
        }
        dataset.omissions.add(table.omissions)
        dataset.omissions.add(unused.omissions)
        dataset.notes += lengthNote
        return dataset
    }

    private var templateNote: [String] {
        guard let template = model.template else {
            return ["The model has no chat template, so prompts and responses are joined as text."]
        }
        return template.isUsual
            ? ["The model has no chat template of its own, so that of its family is used."] : []
    }

    private var lengthNote: [String] {
        guard overlong.count > 1 else { return [] }
        return [
            "\(overlong.count) examples are longer than \(maximumLength) tokens. They all fit with "
                + "--max-length \(overlong.length)."
        ]
    }
}
