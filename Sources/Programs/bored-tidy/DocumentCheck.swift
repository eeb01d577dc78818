import Foundation

/// Checks that the links, files, commands and options named in the docs exist.
struct DocumentCheck {
    let tree: Tree
    private let targets: Set<String>
    private let binary: String?
    private let commands: Set<String>
    /// The base names of all files in the repository.
    private let files: Set<String>

    init(tree: Tree, binary: String?) {
        self.tree = tree
        self.binary = binary
        var targets: Set<String> = []
        for line in tree.text("Makefile").split(separator: "\n") {
            guard let match = line.firstMatch(of: /^([a-z][\w -]*):(?!=)/) else { continue }
            for name in match.1.split(separator: " ") { targets.insert(String(name)) }
        }
        self.targets = targets
        var commands: Set<String> = []
        if let binary {
            for line in output(of: binary, ["help", "all"]).split(separator: "\n") {
                if let match = line.firstMatch(of: /^  ([a-z][a-z-]*)\s/) {
                    commands.insert(String(match.1))
                }
            }
        }
        self.commands = commands
        files = Set(tree.paths.compactMap { $0.split(separator: "/").last.map(String.init) })
    }

    func run() -> [Finding] {
        tree.documents.flatMap(check) + tree.texts.flatMap(checkNames) + checkScripts()
    }

    private func check(_ path: String) -> [Finding] {
        var findings: [Finding] = []
        var isShell = false
        var isTranscript = false
        var isFenced = false
        for (index, line) in lines(of: path).enumerated() {
            var messages: [String] = []
            if line.hasPrefix("```") {
                isFenced.toggle()
                isShell = isFenced && ["```sh", "```bash", "```console"].contains(line)
                isTranscript = line == "```console"
            } else if isShell {
                let isOutput = isTranscript && line.prefix { $0 != " " }.last != "$"
                messages = isOutput ? [] : checkCommand(String(line))
            } else if !isFenced {
                messages = checkLinks(String(line), in: path)
            }
            // Searching for a plain text first is much faster.
            for match in line.contains(".swift") ? line.matches(of: /[\w+]+\.swift/) : []
            where !files.contains(String(match.0)) {
                messages.append("there is no \(match.0)")
            }
            findings += messages.map { Finding(path: path, line: index + 1, message: $0) }
        }
        return findings
    }

    private func lines(of path: String) -> [Substring] {
        tree.text(path).split(separator: "\n", omittingEmptySubsequences: false)
    }

    // MARK: links and names of files

    private func checkLinks(_ line: String, in path: String) -> [String] {
        guard line.mentions("](") else { return [] }
        let folder = path.split(separator: "/").dropLast().joined(separator: "/")
        // Text between backticks is code, not a link.
        let text = line.replacing(/`[^`]*`/, with: "")
        return text.matches(of: /\]\(([^)\s]+)\)/).compactMap { match in
            let link = match.1
            guard !link.contains("://"), !link.hasPrefix("mailto:") else { return nil }
            let target = String(link.prefix { $0 != "#" })
            let full = target.isEmpty ? path : folder.isEmpty ? target : folder + "/" + target
            guard tree.exists(full) else { return "the link to \(target) leads nowhere" }
            let anchor = link.dropFirst(target.count + 1)
            guard !anchor.isEmpty, !anchors(of: full).contains(String(anchor)) else { return nil }
            return "\(full) has no heading for #\(anchor)"
        }
    }

    /// The anchors that GitHub generates for a document's headings.
    private func anchors(of path: String) -> Set<String> {
        var isFenced = false
        var anchors: Set<String> = []
        for line in lines(of: path) {
            if line.hasPrefix("```") { isFenced.toggle() }
            guard !isFenced, line.hasPrefix("#") else { continue }
            let heading = line.drop { $0 == "#" }.drop { $0 == " " }.lowercased()
            let kept = heading.filter { $0.isLetter || $0.isNumber || " -_".contains($0) }
            anchors.insert(kept.replacing(" ", with: "-"))
        }
        return anchors
    }

    /// Checks that every path to a page under `docs/` that a file mentions, even in a comment,
    /// exists.
    private func checkNames(_ path: String) -> [Finding] {
        var findings: [Finding] = []
        // The training scripts cite the docs as they were when the embedded model was trained.
        guard !path.hasPrefix("Training/") || !path.hasSuffix(".py") else { return [] }
        // Skips references to ggml's own `docs` directory.
        for (index, line) in lines(of: path).enumerated()
        where line.contains("docs/") && !line.contains("ggml") {
            for match in line.matches(of: /docs\/[\w\/.-]+\.md/)
            where !tree.exists(String(match.0)) {
                let message = "there is no \(match.0)"
                findings.append(Finding(path: path, line: index + 1, message: message))
            }
        }
        return findings
    }

    /// Checks that every script is named in some document, so that people can find it.
    private func checkScripts() -> [Finding] {
        let documents = tree.documents.map(tree.text).joined()
        return tree.paths.filter { $0.hasPrefix("Scripts/") && !documents.contains($0) }
            .map { Finding(path: $0, line: 1, message: "no document names this script") }
    }

    // MARK: commands

    /// Checks that the `bored` commands and options, make targets and scripts in one line of a
    /// document's shell example exist.
    private func checkCommand(_ line: String) -> [String] {
        let bare = line.prefix { $0 != "#" }
        return bare.split(whereSeparator: { "|;&".contains($0) }).flatMap { part in
            var words = part.split(separator: " ").map(String.init)
            // A transcript's prompt may name a computer, as in `laptop$`.
            while let first = words.first,
                first.contains("=") || first.hasSuffix("$") || first == "sudo"
            {
                words.removeFirst()
            }
            guard let command = words.first, let program = command.split(separator: "/").last
            else { return [String]() }
            let rest = Array(words.dropFirst())
            switch program {
            case "make": return checkMake(rest)
            case "bored": return checkBored(rest)
            default:
                let isMissing = command.hasPrefix("Scripts/") && !tree.exists(command)
                return isMissing ? ["there is no \(command)"] : []
            }
        }
    }

    private func checkMake(_ words: [String]) -> [String] {
        // `make -C FOLDER` reads another Makefile.
        guard !words.contains("-C") else { return [] }
        return words.filter { !$0.contains("=") && !$0.hasPrefix("-") && !targets.contains($0) }
            .map { "the Makefile has no target '\($0)'" }
    }

    private func checkBored(_ words: [String]) -> [String] {
        guard let binary, let command = words.first, !command.hasPrefix("-") else { return [] }
        guard commands.contains(command) else { return ["bored has no command '\(command)'"] }
        // `model import` is one command of two words.
        let isPair = words.count > 1 && words[1].allSatisfy(\.isLowercase)
        let help = output(of: binary, Array(words.prefix(isPair ? 2 : 1)) + ["--help"])
        let known = Set(help.matches(of: /--[a-z][a-z-]*/).map { String($0.0) })
        // Whatever follows `--` is no option of this program.
        return words.prefix { $0 != "--" }.compactMap { word in
            guard let match = word.firstMatch(of: /^\[?(--[a-z][a-z-]*)/) else { return nil }
            return known.contains(String(match.1)) ? nil : "bored \(command) has no \(match.1)"
        }
    }
}

/// Runs a program and returns its standard output, which is empty if it cannot be started.
func output(of program: String, _ arguments: [String]) -> String {
    let process = Process()
    let pipe = Pipe()
    process.executableURL = URL(fileURLWithPath: program)
    process.arguments = arguments
    process.standardOutput = pipe
    process.standardError = FileHandle.nullDevice
    guard (try? process.run()) != nil else { return "" }
    let data = pipe.fileHandleForReading.readDataToEndOfFile()
    process.waitUntilExit()
    return String(decoding: data, as: UTF8.self)
}
