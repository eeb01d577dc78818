import Glibc
import Platform
import Primitives
public import Tables

/// Finds the files that the user means by some paths.
public enum InputPaths {
    /// Replaces each directory with the files in it and below it, in natural order. Other paths
    /// stay as they are. Throws if a directory has no data, or if a file would be read twice.
    public static func files(in paths: [String]) throws(TableError) -> [String] {
        var (files, seen) = ([String](), [String: String]())
        func add(_ path: String, isNamed: Bool) throws(TableError) {
            if let twin = seen.updateValue(path, forKey: Files.realPath(path)) {
                let cause = twin == path ? "is given twice" : "is the same as \(twin)"
                throw TableError("\(path) \(cause). Give each file once.")
            }
            guard seen.count <= Limits.tableFileCount else {
                throw TableError("The input has over \(Limits.tableFileCount) files. Join some.")
            }
            guard path != "-", Files.isDirectory(path) else {
                guard !isNamed, Files.byteCount(path) == nil else { return files.append(path) }
                throw TableError("\(path) is not a regular file. Name the files to read.")
            }
            for name in try names(in: path) {
                try add(path + (path.hasSuffix("/") ? "" : "/") + name, isNamed: false)
            }
        }
        for path in paths {
            let count = files.count
            try add(path, isNamed: true)
            guard files.count > count else { throw TableError("\(path) has no files of data.") }
        }
        return files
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
        return names.filter(isData).map { (key: naturalKey($0), name: $0) }
            .sorted { $0.key.lexicographicallyPrecedes($1.key) }.map(\.name)
    }

    /// Spark and Arrow skip what starts with a dot or an underscore. Editors, file managers and
    /// publishers add the others.
    private static func isData(_ name: String) -> Bool {
        let name = name.lowercased()
        return ![".", "_", "~$"].contains(where: name.hasPrefix)
            && !["~", ".bak", ".crc", ":zone.identifier"].contains(where: name.hasSuffix)
            && !["readme", "license"].contains(name.prefix { $0 != "." })
            && !["thumbs.db", "desktop.ini"].contains(name)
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
