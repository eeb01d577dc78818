import Glibc
import Platform
import Primitives
public import Tables

/// The files that the user means by some paths.
public struct InputPaths: Sendable {
    /// What a name in a directory says about its file.
    private enum Role {
        case data
        /// A README or a name with an underscore, which is a document only among other documents.
        case page
        case other
    }

    public private(set) var files: [String] = []
    /// Those of the files that would have been left out beside a table.
    public private(set) var pages: [String] = []
    public private(set) var omissions = Omissions()

    /// Replaces each directory with the files in it and below it, in natural order. Other paths
    /// stay as they are. Throws if a directory has no data, or if a file would be read twice.
    ///
    /// - Parameter hints: How the files will be opened, if they may be documents of plain text.
    public init(_ paths: [String], hints: TableReader.Hints? = nil) throws(TableError) {
        var (found, seen) = ([(path: String, isPage: Bool, origin: Int)](), [String: String]())
        let named = Set(paths.map(Files.realPath))
        func add(_ path: String, role: Role, origin: Int, isNamed: Bool) throws(TableError) {
            guard found.count <= Limits.tableFileCount, seen.count <= Limits.tableFileCount else {
                throw TableError("The input has over \(Limits.tableFileCount) files. Join some.")
            }
            guard role == .data else {
                guard !named.contains(Files.realPath(path)) else { return }
                let isPage = role == .page && hints != nil && Files.byteCount(path) != nil
                return isPage ? found.append((path, true, origin)) : leaveOut(path)
            }
            if let twin = seen.updateValue(path, forKey: Files.realPath(path)) {
                let cause = twin == path ? "is given twice" : "is the same as \(twin)"
                throw TableError("\(path) \(cause). Give each file once.")
            }
            guard path != "-", Files.isDirectory(path) else {
                guard !isNamed, Files.byteCount(path) == nil else {
                    return found.append((path, false, origin))
                }
                throw TableError("\(path) is not a regular file. Name the files to read.")
            }
            for name in try Self.names(in: path) {
                try add(
                    path + (path.hasSuffix("/") ? "" : "/") + name, role: Self.role(of: name),
                    origin: origin, isNamed: false)
            }
        }
        for (origin, path) in paths.enumerated() {
            try add(path, role: .data, origin: origin, isNamed: true)
        }
        let data = found.filter { !$0.isPage }.map(\.path)
        // A README by itself is the card of a data set whose files are missing.
        let keepsPages =
            found.count > max(1, data.count) && hints.map { Self.areDocuments(data, $0) } == true
        // An underscore also marks a site's settings and a writer's logs, which have other types.
        let types = Set(data.map(Self.type) + ["md"]).subtracting([""])
        var unused = Set(paths.indices)
        for (path, isPage, origin) in found {
            if isPage {
                guard keepsPages, types.contains(Self.type(of: path)) || Self.isReadMe(path),
                    seen.updateValue(path, forKey: Files.realPath(path)) == nil
                else {
                    leaveOut(path)
                    continue
                }
                pages.append(path)
            }
            files.append(path)
            unused.remove(origin)
        }
        guard let origin = unused.min() else { return }
        let rest = omissions.phrases.map { " The run would leave out \($0)." }.joined()
        throw TableError(
            "\(paths[origin]) has no files of data."
                + (rest.isEmpty ? "" : rest + " Name any that are to be read."))
    }

    private mutating func leaveOut(_ path: String) {
        let isHidden = Files.name(of: path).hasPrefix(".")
        omissions.add(Files.isDirectory(path) ? .directory : isHidden ? .hiddenFile : .file, path)
    }

    /// The files of one input are all tables or all plain text, so the first with contents decides.
    private static func areDocuments(_ files: [String], _ hints: TableReader.Hints) -> Bool {
        guard !files.contains(where: TableFormat.isTable) else { return false }
        guard let path = files.first(where: { Files.byteCount($0) ?? 0 > 0 }) else { return true }
        return (try? TableReader(path: path, hints: hints))?.format == .plain
    }

    /// Throws if an output is inside a directory of input, where the next run would read it.
    public static func check(output: String, isOutside paths: [String]) throws(TableError) {
        var place = output.hasPrefix("/") ? output : "./" + output
        while !Files.isDirectory(place), let end = place.lastIndex(of: "/") {
            place = String(place[..<end])
        }
        for path in paths where (Files.realPath(place) + "/").hasPrefix(Files.realPath(path) + "/")
        {
            throw TableError(
                "\(output) is inside \(path), and would become input. Use a different --output.")
        }
    }

    private static func names(in directory: String) throws(TableError) -> [String] {
        // A directory that can't be read would otherwise look empty.
        do throws(SystemError) { _ = try File(directory, O_RDONLY) } catch {
            throw TableError("Cannot read \(directory): \(error.reason).")
        }
        let names = Files.list(directory, limit: Limits.tableFileCount + 1)
        guard names.count <= Limits.tableFileCount else {
            throw TableError("\(directory) has over \(Limits.tableFileCount) files. Join some.")
        }
        guard !names.contains(where: { $0.hasSuffix(".arrow") || $0 == "dataset_dict.json" }) else {
            throw TableError("\(directory) is a directory. Save the dataset with to_parquet().")
        }
        return names.map { (key: naturalKey($0), name: $0) }
            .sorted { $0.key.lexicographicallyPrecedes($1.key) }.map(\.name)
    }

    /// Spark and Arrow skip what starts with a dot or an underscore. Editors, file managers and
    /// publishers add the others.
    private static func role(of name: String) -> Role {
        let name = name.lowercased()
        if [".", "~$"].contains(where: name.hasPrefix)
            || ["~", ".bak", ".crc", ":zone.identifier"].contains(where: name.hasSuffix)
            || name.prefix(while: { $0 != "." }) == "license"
            || ["thumbs.db", "desktop.ini"].contains(name)
        {
            return .other
        }
        guard name.hasPrefix("_") || isReadMe(name) else { return .data }
        return TableFormat.isTable(name) ? .other : .page
    }

    private static func isReadMe(_ path: String) -> Bool {
        Files.name(of: path).lowercased().prefix { $0 != "." } == "readme"
    }

    /// A file's extension, or nothing.
    private static func type(of path: String) -> String {
        Files.name(of: path).split(separator: ".").dropFirst().last?.lowercased() ?? ""
    }

    /// Puts its length before each number, so that `part-2` sorts before `part-10`.
    private static func naturalKey(_ name: String) -> [UInt8] {
        var (key, rest) = ([UInt8](), Array(name.utf8)[...])
        while let byte = rest.first {
            let digits = rest.prefix { (0x30...0x39).contains($0) }
            let number = digits.drop { $0 == 0x30 }
            key += digits.isEmpty ? [byte] : [0x30, UInt8(clamping: number.count)] + Array(number)
            rest.removeFirst(max(1, digits.count))
        }
        return key
    }
}
