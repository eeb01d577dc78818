import Identity
import JSON
public import Platform
public import Primitives
public import Tasks
import TextInput
public import Workloads

/// The work that the arguments of `bored job run` describe.
public struct JobPlan {
    /// Which tasks a job has.
    public enum Mode {
        case each(JobIndexes)
        /// Each task reads the output and the files of the one before it.
        case steps(Int)
        /// The tasks are numbered from 1. Without any source of values, there is one.
        case values(JobParameters)
    }

    /// The words of the command line that may differ from task to task.
    public struct Words {
        public var arguments: [String] = []
        /// The path of the standard input.
        public var input: String?
        public var files: [String] = []
        public var variables: [String] = []
        /// Texts in braces that are not to be replaced.
        public var literals: [String] = []

        public init() {}
    }

    public private(set) var mode: Mode
    public let indexes: JobIndexes
    /// What all tasks share.
    public private(set) var base: WebAssemblyTask
    /// Whether a task may succeed after it was denied memory.
    public var allowsDeniedMemory = false
    /// What may be a mistake in the values.
    public private(set) var warnings: [String] = []
    /// What all results depend on, as the fields of the record in the output directory. The values,
    /// indexes and limits are left out, so that a later run can change them.
    private(set) var identity: JobRecord.Fields = []
    /// The same as releases without keys have recorded it, with all values and inputs.
    private(set) var olderIdentity: JobRecord.Fields = []
    /// Whether the tasks' numbers are their seeds even if they have values, as in those releases.
    private let seedsByNumber: Bool
    /// The digests of some tasks' own inputs, by their paths.
    private var ownDigests: [[String]: [UInt8]] = [:]
    private let output: String
    private var arguments: [JobTemplate] = []
    private var variables: [JobTemplate] = []
    private var ownInput: JobTemplate?
    private var ownFiles: [JobTemplate] = []
    /// Whether a task's values follow its arguments, because no word says where they go.
    private var appendsValues = false

    /// Reads a job's inputs. Throws if they can't make a valid task.
    ///
    /// - Parameters:
    ///   - base: The module, the limits and the profile.
    ///   - pipe: Reads the standard input of this process.
    public init(
        _ base: WebAssemblyTask, _ mode: Mode, _ words: Words, output: String,
        pipe: () throws -> Blob
    ) throws {
        if case .values(let parameters) = mode, !output.isEmpty {
            try InputPaths.check(output: output, isOutside: parameters.paths)
        }
        (self.base, self.mode, self.output) = (base, mode, output)
        seedsByNumber = JobRecord(in: output).seedsByNumber
        let names: [String?]
        switch mode {
        case .each(let each): (indexes, names) = (each, [nil])
        case .steps(let count): (indexes, names) = (JobIndexes([1...count]), [])
        case .values(let all): (indexes, names) = (JobIndexes([1...all.count]), all.names)
        }
        func template(_ word: String) -> JobTemplate {
            JobTemplate(word, names: base.profile == .wasm1 ? nil : names, literals: words.literals)
        }
        (arguments, variables) = (words.arguments.map(template), words.variables.map(template))
        ownFiles = words.files.map(template).filter { !$0.isConstant }
        ownInput = words.input.map(template).flatMap { $0.isConstant ? nil : $0 }
        // A file may have braces in its name.
        let paths = (words.files + [words.input ?? ""]).filter { Files.owner(of: $0) == nil }
        try checkNames(
            in: arguments + variables + ownFiles + (ownInput.map { [$0] } ?? [])
                + paths.map(template), names)
        if !Files.isDirectory(output), case let place = template(output),
            !place.isConstant || !place.unknownNames.isEmpty
        {
            throw DataError(
                "--output is one directory for all tasks, in which each result has its task's "
                    + "number. Remove the braces from \(output).")
        }
        try placeValues(names)
        if let path = words.input, ownInput == nil {
            self.base.input = path == "-" ? try pipe() : Blob(try JobFiles.read(path))
        }
        self.base.sharedFiles = try JobFiles.archive(
            of: words.files.filter { template($0).isConstant }, except: output)
        self.base.keepsOwnFiles = isSequence
        // The record has the words as they were typed, and so needs whatever changes their meaning.
        let isEscaped = (arguments + variables).contains(where: \.isEscaped)
        try identify(words, escapes: isEscaped ? words.literals.map { "\0" + $0 } : [])
    }

    public var isSequence: Bool { if case .steps = mode { true } else { false } }
    /// Whether the tasks have values from lists, so that a task's number may change.
    var hasLists: Bool { if case .values = mode { true } else { false } }
    private var hasOwnInputs: Bool { ownInput != nil || !ownFiles.isEmpty }

    private static func replacementStrings(for names: [String?]) -> String {
        names.compactMap { $0.map { "{\($0)}" } }.prefix(12).joined(separator: " ")
    }

    /// Throws if a word looks like it has a replacement string, which would stay as it is.
    private func checkNames(in words: [JobTemplate], _ names: [String?]) throws(DataError) {
        let doubts = hasLists && !names.isEmpty ? words.flatMap(\.doubtfulNames) : []
        guard let name = (words.flatMap(\.unknownNames) + doubts).first else { return }
        let columns = Self.replacementStrings(for: names)
        var available = columns
        if columns.isEmpty {
            let number = "only {#}, which is the \(isSequence ? "step" : "task")'s number"
            available =
                names.count > 1 ? "{1} to {\(names.count)}" : names.isEmpty ? number : "only {}"
        }
        var sentences = ["The tasks have no value {\(name)}. They have \(available)."]
        if hasLists, names.isEmpty { sentences.append("Give values after ::: or with --each.") }
        if columns.isEmpty, values(of: 1).contains(where: { $0.contains(name) }) {
            sentences.append("A table needs a file name that ends in .csv, .tsv or .jsonl.")
        }
        sentences.append("To pass the braces as they are, add --literal '{\(name)}'.")
        throw DataError(sentences.joined(separator: " "))
    }

    private mutating func placeValues(_ names: [String?]) throws(DataError) {
        let users = arguments + variables + (ownInput.map { [$0] } ?? [])
        appendsValues = !users.contains { $0.usesValues }
        let columns = Self.replacementStrings(for: names)
        switch mode {
        case .each: appendsValues = users.allSatisfy(\.isConstant)
        case .steps:
            guard hasOwnInputs else { return }
            throw DataError(
                "With --steps, --input and --file are the same for all steps. Remove {#}.")
        case .values(var all):
            let named = Set((users + ownFiles).flatMap(\.usedNames).filter { Int($0) == nil })
            let used = (users + ownFiles).flatMap { $0.usedColumns(of: names.count) }
            warnings = try all.use(appendsValues ? Array(names.indices) : used, named: named)
            mode = .values(all)
            // The first row of a table without a header would be lost.
            guard !columns.isEmpty,
                appendsValues || all.headers.contains(where: named.isDisjoint)
                    || names.contains(where: { Double($0 ?? "") ?? 1 != 1 })
            else { return }
            throw DataError(
                "Use the table's columns in the arguments, as in \(columns). In CSV and TSV, the "
                    + "first row must name them.")
        }
    }

    private mutating func identify(_ words: Words, escapes: [String]) throws {
        func digest(_ blob: Blob?) -> String { (blob ?? Blob([])).reference.digest.description }
        func digest(_ name: String, _ words: [String]) -> String {
            var line = JSONLine()
            line.add(name, words)
            return digest(Blob(Array(line.text.utf8)))
        }
        var (name, values) = (isSequence ? "steps" : "each", Blob?.none)
        if case .values(let all) = mode { (name, values) = ("values", Blob(all.encoded)) }
        let first = [
            // Older releases must not resume this job with their profile.
            ("mode", base.profile == .wasm1 ? name : "\(name) \(base.profile.rawValue)"),
            ("module", digest(base.module)),
            ("arguments", digest("arguments", words.arguments + escapes)),
            ("input", digest(base.input)),
        ]
        let (shared, paths) = (
            digest(base.sharedFiles), hasOwnInputs ? words.files + [words.input ?? ""] : []
        )
        let variables = ("variables", digest("variables", words.variables))
        let files = digest("files", [shared, try survey()] + paths)
        let isPlain = base.profile == .wasm1 && words.files.isEmpty && words.variables.isEmpty
        olderIdentity =
            first + (isPlain ? [] : [("values", digest(values)), variables, ("files", files)])
        let seeds = seedsByNumber ? JobRecord.numberSeeds : JobRecord.valueSeeds
        let keyed =
            first + [("values", seeds), variables, ("files", digest("files", [shared] + paths))]
        identity = hasLists ? keyed : olderIdentity
    }

    /// Checks the tasks before any of them runs. Returns a hash of their own inputs if they have
    /// lists of values.
    private mutating func survey() throws -> String {
        var hash = Blob([])
        for index in hasOwnInputs ? indexes.ranges.joined() : [indexes.last...indexes.last].joined()
        {
            let (input, files) = ownPaths(of: index)
            if ownDigests.count > Limits.jobInputFileCount { ownDigests = [:] }
            guard ownDigests[[input ?? ""] + files] == nil else { continue }
            let task = try task(index, from: base)
            do throws(WebAssemblyError) { _ = try task.bundle() } catch {
                throw JobError.invalid(error)
            }
            let digests = Self.digests(task.input, task.ownFiles)
            ownDigests[[input ?? ""] + files] = digests
            if hasOwnInputs, hasLists { hash = Blob(Self.digests(hash) + digests) }
        }
        return hash.reference.digest.description
    }

    private static func digests(_ blobs: Blob?...) -> [UInt8] {
        blobs.flatMap { $0?.reference.digest.bytes ?? [] }
    }

    /// Whether a result depends on more than the job's identity and its own number.
    var needsKeys: Bool { hasLists || hasOwnInputs || allowsDeniedMemory }

    /// Hashes of all that determines a task's result. A result with any of them is valid, and a new
    /// one gets the last. Limits count only where they can change a result without failing it.
    ///
    /// - Parameter made: The task as it is run, whose files may have changed since the survey.
    public func keys(of index: Int, made: WebAssemblyTask? = nil) throws(DataError) -> [Digest] {
        let (task, (input, files)) = (withWords(of: index, base), ownPaths(of: index))
        var own = made == nil ? ownDigests[[input ?? ""] + files] : nil
        if own == nil {
            // A step's inputs follow from those of the first.
            let read = if let made, !isSequence { made } else { try self.task(index, from: base) }
            own = Self.digests(read.input, read.ownFiles)
        }
        var writer = ByteWriter()
        writer.writeVarint(2 * task.profile.rawValue + (isSequence ? 1 : 0))
        writer.write(task.index)
        for digests in [Self.digests(task.module, task.sharedFiles), own ?? []] {
            writer.writeBlob(digests)
        }
        for words in [task.arguments, task.variables] {
            writer.writeVarint(words.count)
            for word in words { writer.writeString(word) }
        }
        let key = Blob(writer.bytes).reference.digest
        writer.writeVarint(task.limits.memoryByteCount)
        return allowsDeniedMemory ? [key, Blob(writer.bytes).reference.digest] : [key]
    }

    /// The values that take the place of `{}` in a task.
    public func values(of index: Int) -> [String] {
        switch mode {
        case .each: [String(index)]
        case .steps: []
        case .values(let all): all.values(ofTask: index)
        }
    }

    /// A task's values if they came from lists, so that its number does not show them.
    public func listedValues(of index: Int) -> [String] { hasLists ? values(of: index) : [] }

    public func ownPaths(of index: Int) -> (input: String?, files: [String]) {
        let values = values(of: index)
        return (
            ownInput?.text(values: values, number: index),
            ownFiles.flatMap { $0.words(values: values, number: index) }
        )
    }

    /// Makes one task from what it shares with the others or, in a sequence, has from the last.
    public func task(_ index: Int, from shared: WebAssemblyTask) throws(DataError)
        -> WebAssemblyTask
    {
        var task = withWords(of: index, shared)
        let (input, files) = ownPaths(of: index)
        if let input { task.input = Blob(try JobFiles.read(input)) }
        if !files.isEmpty { task.ownFiles = try JobFiles.archive(of: files, except: output) }
        return task
    }

    private func withWords(of index: Int, _ shared: WebAssemblyTask) -> WebAssemblyTask {
        var task = shared
        let values = values(of: index)
        task.arguments = arguments.flatMap { $0.words(values: values, number: index) }
        if appendsValues { task.arguments += values }
        task.variables = variables.map { $0.text(values: values, number: index) }
        task.index = UInt64(index)
        if case .values(let all) = mode, !seedsByNumber { task.index = all.seed(ofTask: index) }
        return task
    }

    /// The task from which a sequence goes on after a step whose results are in these places.
    public func task(after result: String, files: String) throws(DataError) -> WebAssemblyTask {
        var task = base
        task.input = Blob(try JobFiles.read(result))
        if Files.isDirectory(files) {
            task.ownFiles = try JobFiles.archive(of: [".=" + files], except: output)
        }
        return task
    }

    /// A file of this computer that a task has looked for without having been given it.
    public func forgottenFile(of result: WebAssemblyResult, index: Int) -> String? {
        let arguments = arguments.flatMap { $0.words(values: values(of: index), number: index) }
        let named = (arguments + values(of: index)).flatMap {
            $0.split(separator: "=").map(String.init)
        }
        // The guest's C library drops the slash that starts a path.
        let paths = result.missingPaths.map { named.contains("/" + $0) ? "/" + $0 : $0 }
        return paths.first { path in
            if path == "." { return Files.list(".").contains { $0 != Files.name(of: output) } }
            return (!path.hasPrefix("/") || named.contains(path)) && Files.owner(of: path) != nil
                && Files.realPath(path) != Files.realPath(output) && !isGiven(path, index: index)
        }
    }

    /// Whether a task had a file at its start, and so has removed it itself.
    private func isGiven(_ path: String, index: Int) -> Bool {
        let (name, task) = (JobFiles.guestPath(path), try? task(index, from: base))
        return [task?.sharedFiles, task?.ownFiles].contains { blob in
            FileArchive(decoding: blob?.bytes[...] ?? [])?.entries.contains { $0.path == name }
                == true
        }
    }
}
