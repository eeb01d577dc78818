import Glibc
public import Platform
import Primitives
public import Tasks
import Workloads

/// Reads the files that the user gives to a job's tasks.
public struct JobFiles {
    private var entries: [FileArchive.Entry] = []
    private var byteCount = 0
    /// The real path of the job's output directory, which is no input even if it lies in one.
    private let output: String

    /// Reads a module or an input.
    public static func read(_ path: String) throws(DataError) -> [UInt8] {
        let limit = Limits.blobByteCount
        let tooLarge = DataError(
            "\(path) is larger than \(sizeText(limit)), the limit "
                + "for a job's module and input.")
        guard Files.byteCount(path) ?? 0 <= limit else { throw tooLarge }
        let bytes: [UInt8]?
        do throws(SystemError) { bytes = try Files.read(path, limit: limit) } catch {
            throw error.code == EFBIG
                ? tooLarge : DataError("Cannot read \(path): \(error.reason).")
        }
        guard let bytes else { throw DataError("\(path) does not exist.") }
        return bytes
    }

    /// Encodes files and directories, each given as `PATH` or `NAME=PATH`. Nil if there are none.
    public static func archive(of words: [String], except output: String) throws(DataError) -> Blob?
    {
        var files = JobFiles(output: Files.realPath(output))
        for word in words {
            let parts = Files.owner(of: word) == nil ? word.split(separator: "=", maxSplits: 1) : []
            let (name, path) =
                parts.count == 2 ? (String(parts[0]), String(parts[1])) : (word, word)
            try files.add(path, as: guestPath(name))
        }
        return try files.encoded()
    }

    /// Where a guest finds the file that it opens by this path. Its current directory is the root.
    static func guestPath(_ path: String) -> String {
        var names: [Substring] = []
        for name in path.split(separator: "/") where name != "." {
            if name == ".." { _ = names.popLast() } else { names.append(name) }
        }
        return names.joined(separator: "/")
    }

    private mutating func add(_ path: String, as name: String) throws(DataError) {
        guard Files.isDirectory(path) else {
            return try append(name, Self.read(path)[...], from: path)
        }
        guard Files.realPath(path) != output else { return }
        guard unsafe access(path, R_OK | X_OK) == 0 else {
            let reason = SystemError(code: errno, call: "access").reason
            throw DataError("Cannot read the directory \(path): \(reason).")
        }
        let prefix = name.isEmpty ? "" : name + "/"
        let children = Files.list(path, limit: Limits.jobFileCount)
        if children.isEmpty, !name.isEmpty { try append(prefix, [], from: path) }
        for child in children {
            let inner = path + "/" + child
            // Reading a pipe or a device would not end.
            guard Files.isDirectory(inner) || Files.byteCount(inner) != nil else {
                throw DataError("\(inner) is neither a file nor a directory. Move it elsewhere.")
            }
            try add(inner, as: prefix + child)
        }
    }

    private mutating func append(_ name: String, _ bytes: ArraySlice<UInt8>, from path: String)
        throws(DataError)
    {
        guard let entry = FileArchive.Entry(path: name, bytes: bytes) else {
            throw DataError(
                "A task can't have a file called '\(name)'. Give it another: --file NAME=PATH")
        }
        entries.append(entry)
        byteCount += entry.byteCount
        guard byteCount > Limits.blobByteCount || entries.count > Limits.jobInputFileCount else {
            return
        }
        throw DataError(
            "With \(path), the files exceed the limit of \(sizeText(Limits.blobByteCount)) in "
                + "\(Limits.jobInputFileCount) files. Give each task only those that it needs.")
    }

    private func encoded() throws(DataError) -> Blob? {
        guard let archive = FileArchive(entries).canonical else { return nil }
        var files: [[UInt8]: ArraySlice<UInt8>] = [:]
        for entry in archive.entries {
            let path = Array(entry.path.utf8)
            let isBelowFile = path.indices.contains {
                path[$0] == 0x2F && files[Array(path[..<$0])] != nil
            }
            guard !isBelowFile,
                files.updateValue(entry.bytes, forKey: path) ?? entry.bytes == entry.bytes
            else {
                throw DataError(
                    "Two files would both be '\(entry.path)'. Rename one: --file NAME=PATH")
            }
        }
        return Blob(archive.encoded)
    }
}
