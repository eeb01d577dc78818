import Identity
import JSON
public import Platform
import Primitives
public import Tasks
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

        public init() {}
    }

    public let mode: Mode
    public let indexes: JobIndexes
    /// What all tasks share.
    public private(set) var base: WebAssemblyTask
    /// What determines the results, as the fields of the record in the output directory. The
    /// indexes and limits are left out, so that a later run can extend or raise them.
    public private(set) var identity: [(field: String, value: String)] = []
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
        (self.base, self.mode, self.output) = (base, mode, output)
        let names: [String?]
        switch mode {
        case .each(let each): (indexes, names) = (each, [nil])
        case .steps(let count): (indexes, names) = (JobIndexes([1...count]), [])
        case .values(let all): (indexes, names) = (JobIndexes([1...all.count]), all.names)
        }
        func template(_ word: String) -> JobTemplate {
            JobTemplate(word, names: base.profile == .wasm1 ? nil : names)
        }
        (arguments, variables) = (words.arguments.map(template), words.variables.map(template))
        ownFiles = words.files.map(template).filter { !$0.isConstant }
        ownInput = words.input.map(template).flatMap { $0.isConstant ? nil : $0 }
        try placeValues(names)
        if let path = words.input, ownInput == nil {
            self.base.input = path == "-" ? try pipe() : Blob(try JobFiles.read(path))
        }
        self.base.sharedFiles = try JobFiles.archive(
            of: words.files.filter { template($0).isConstant }, except: output)
        self.base.keepsOwnFiles = isSequence
        identity = try identity(of: words)
    }

    public var isSequence: Bool { if case .steps = mode { true } else { false } }

    private mutating func placeValues(_ names: [String?]) throws(DataError) {
        let users = arguments + variables + (ownInput.map { [$0] } ?? [])
        appendsValues = !users.contains { $0.usesValues }
        switch mode {
        case .each: appendsValues = users.allSatisfy(\.isConstant)
        case .steps:
            guard ownInput != nil || !ownFiles.isEmpty else { return }
            throw DataError(
                "With --steps, --input and --file are the same for all steps. Remove {#}.")
        case .values(let all):
            let columns = names.compactMap { $0.map { "{\($0)}" } }.prefix(12).joined(
                separator: " ")
            if let name = (users + ownFiles).flatMap(\.unknownNames).first {
                let known = columns.isEmpty ? "{1} to {\(names.count)}" : columns
                throw DataError("The tasks have no value {\(name)}. They have \(known).")
            }
            // The first row of a table without a header would be lost.
            let named = Set((users + ownFiles).flatMap(\.usedNames).filter { Int($0) == nil })
            guard !columns.isEmpty,
                appendsValues || all.headers.contains(where: named.isDisjoint)
                    || names.contains(where: { Double($0 ?? "") ?? 1 != 1 })
            else { return }
            throw DataError(
                "Use the table's columns in the arguments, as in \(columns). In CSV and TSV, the "
                    + "first row must name them.")
        }
    }

    private func identity(of words: Words) throws -> [(field: String, value: String)] {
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
            ("module", digest(base.module)), ("arguments", digest("arguments", words.arguments)),
            ("input", digest(base.input)),
        ]
        var own = try [digest(base.sharedFiles)] + [survey()]
        if ownInput != nil || !ownFiles.isEmpty { own += words.files + [words.input ?? ""] }
        let second = [
            ("values", digest(values)), ("variables", digest("variables", words.variables)),
            ("files", digest("files", own)),
        ]
        let isPlain = base.profile == .wasm1 && words.files.isEmpty && words.variables.isEmpty
        return first + (isPlain ? [] : second)
    }

    /// Checks the tasks before any of them runs. Returns a hash of their own inputs, except with
    /// `--each`, whose indexes a later run may change.
    private func survey() throws -> String {
        let hasOwnInputs = ownInput != nil || !ownFiles.isEmpty
        var (hash, seen) = (Blob([]), Set<[String]>())
        for index in hasOwnInputs ? indexes.ranges.joined() : [indexes.last...indexes.last].joined()
        {
            let (input, files) = ownPaths(of: index)
            if seen.count > Limits.jobInputFileCount { seen = [] }
            guard seen.insert([input ?? ""] + files).inserted else { continue }
            let task = try task(index, from: base)
            do throws(WebAssemblyError) { _ = try task.bundle() } catch {
                throw JobError.invalid(error)
            }
            guard hasOwnInputs, case .values = mode else { continue }
            hash = Blob(
                [hash, task.input, task.ownFiles].flatMap { $0?.reference.digest.bytes ?? [] })
        }
        return hash.reference.digest.description
    }

    /// The values that take the place of `{}` in a task.
    public func values(of index: Int) -> [String] {
        switch mode {
        case .each: [String(index)]
        case .steps: []
        case .values(let all): all.values(ofTask: index)
        }
    }

    private func ownPaths(of index: Int) -> (input: String?, files: [String]) {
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
        var task = shared
        let (values, (input, files)) = (values(of: index), ownPaths(of: index))
        task.arguments = arguments.flatMap { $0.words(values: values, number: index) }
        if appendsValues { task.arguments += values }
        task.variables = variables.map { $0.text(values: values, number: index) }
        if let input { task.input = Blob(try JobFiles.read(input)) }
        if !files.isEmpty { task.ownFiles = try JobFiles.archive(of: files, except: output) }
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
