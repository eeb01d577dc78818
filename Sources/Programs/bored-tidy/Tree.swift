import Foundation

/// The files of the repository, grouped by the lint checks that apply to them.
struct Tree {
    let root: String
    let paths: [String]

    init(root: String) {
        self.root = root
        var paths: [String] = []
        var folders = [""]
        while let folder = folders.popLast() {
            let full = folder.isEmpty ? root : root + "/" + folder
            let names = (try? FileManager.default.contentsOfDirectory(atPath: full)) ?? []
            for name in names where !Self.skipped.contains(name) && !name.hasPrefix(".build") {
                let path = folder.isEmpty ? name : folder + "/" + name
                let attributes = try? FileManager.default.attributesOfItem(
                    atPath: root + "/" + path)
                let isFolder = attributes?[.type] as? FileAttributeType == .typeDirectory
                if isFolder { folders.append(path) } else { paths.append(path) }
            }
        }
        self.paths = paths.sorted()
    }

    /// The names of the directories that the linter skips, because they hold generated or binary
    /// files.
    private static let skipped: Set<String> = [".git", ".venv", "work", "__pycache__", "Vectors"]

    /// The paths of the repository's Swift and C source files.
    var sources: [String] {
        paths.filter { path in
            ["swift", "c", "h"].contains(Self.ending(path))
        }
    }

    var documents: [String] { paths.filter { Self.ending($0) == "md" } }

    /// The paths of all source files, scripts and documents that the linter searches as plain text.
    var texts: [String] {
        let endings = ["swift", "c", "h", "md", "sh", "py", "yml", "Makefile", "Dockerfile", "run"]
        return paths.filter { path in
            endings.contains(Self.ending(path))
                && !path.hasPrefix("Sources/Programs/bored-tidy/")
                && !path.hasPrefix("Sources/C/CModel/")
        }
    }

    func text(_ path: String) -> String {
        guard let data = FileManager.default.contents(atPath: root + "/" + path) else { return "" }
        return String(decoding: data, as: UTF8.self)
    }

    func exists(_ path: String) -> Bool {
        FileManager.default.fileExists(atPath: root + "/" + path)
    }

    /// The extension of the file at a path, or the whole file name if it has none.
    private static func ending(_ path: String) -> String {
        let name = path.split(separator: "/").last.map(String.init) ?? path
        return name.split(separator: ".").last.map(String.init) ?? name
    }
}

/// A source file to lint, with a copy in which comments, string literals and backticked names are
/// blanked. Checks search that copy for words and braces.
struct Source {
    let path: String
    let lines: [Substring]
    let code: [String]

    init(path: String, text: String) {
        self.path = path
        lines = text.split(separator: "\n", omittingEmptySubsequences: false)
        var blanker = Blanker(text)
        code = blanker.run().split(separator: "\n", omittingEmptySubsequences: false).map(
            String.init)
    }

    /// The name of the Swift module that a source file belongs to; nil for a file outside
    /// `Sources`.
    var module: String? {
        let parts = path.split(separator: "/")
        return parts.count > 3 && parts[0] == "Sources" ? String(parts[2]) : nil
    }

    var isSwift: Bool { path.hasSuffix(".swift") }
}

/// Replaces a source file's comments, string literals and backticked names with spaces, keeping
/// line breaks, so that lint checks see only code.
private struct Blanker {
    private let text: [Character]
    private var index = 0
    private var result = ""

    init(_ text: String) { self.text = Array(text) }

    mutating func run() -> String {
        code(until: nil)
        return result
    }

    private func sees(_ word: String) -> Bool {
        text[index...].starts(with: word)
    }

    private mutating func keep() {
        result.append(text[index])
        index += 1
    }

    private mutating func blank(_ count: Int = 1) {
        for _ in 0..<count where index < text.count {
            result.append(text[index] == "\n" ? "\n" : " ")
            index += 1
        }
    }

    /// Copies source code with its comments and literals blanked, up to the parenthesis that closes
    /// a string interpolation or to the end of the file.
    private mutating func code(until end: Character?) {
        var depth = 0
        while index < text.count {
            if sees("//") {
                while index < text.count, text[index] != "\n" { blank() }
            } else if sees("/*") {
                while index < text.count, !sees("*/") { blank() }
                blank(2)
            } else if sees("\"") || sees("#\"") || sees("##\"") {
                quotation()
            } else if sees("`") {
                repeat { blank() } while index < text.count && text[index] != "`"
                blank()
            } else if sees("'"), index + 2 < text.count, text[index + 1] != "\n" {
                // A C character literal.
                blank(text[index + 1] == "\\" ? 4 : 3)
            } else {
                if text[index] == "(" { depth += 1 }
                if text[index] == ")" {
                    if end != nil, depth == 0 { return }
                    depth -= 1
                }
                keep()
            }
        }
    }

    private mutating func quotation() {
        var hashes = ""
        while text[index] == "#" {
            hashes.append("#")
            blank()
        }
        let quote = sees("\"\"\"") ? "\"\"\"" : "\""
        blank(quote.count)
        while index < text.count, !sees(quote + hashes) {
            if quote.count == 1, text[index] == "\n" { return }
            if sees("\\" + hashes + "(") {
                blank(2 + hashes.count)
                code(until: ")")
                blank()
            } else if hashes.isEmpty, text[index] == "\\" {
                blank(2)
            } else {
                blank()
            }
        }
        blank(quote.count + hashes.count)
    }
}
