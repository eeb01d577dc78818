import Foundation

// MARK: sizes

/// Reports lines over 100 columns, and warns about files over 800 lines.
func checkSizes(_ source: Source) -> [Finding] {
    var findings: [Finding] = []
    for (index, line) in source.lines.enumerated() where line.count > 100 {
        findings.append(
            Finding(path: source.path, line: index + 1, message: "\(line.count) columns, not 100"))
    }
    if source.lines.count > 801 {
        let message = "\(source.lines.count - 1) lines: does this file have one job?"
        findings.append(Finding(path: source.path, line: 1, message: message, isWarning: true))
    }
    return findings
}

/// Counts the lines of each type of a module with all of its extensions. A limit on files does not
/// keep a type small, because it can always get another file.
struct TypeSizes {
    static let lineLimit = 5_600

    private var types: [String: (lineCount: Int, path: String, line: Int)] = [:]

    mutating func add(_ source: Source) {
        guard source.isSwift, let module = source.module else { return }
        let head = /(?:[@\w()]+ )*?(?:struct|class|enum|actor|extension) ([\w.]+)/
        for (start, line) in source.code.enumerated() where line.first?.isWhitespace == false {
            guard let name = line.prefixMatch(of: head)?.1,
                let end = closingLine(from: start, in: source.code)
            else { continue }
            types["\(module).\(name)", default: (0, source.path, start + 1)].lineCount +=
                end - start + 1
        }
    }

    var findings: [Finding] {
        types.filter { $1.lineCount > Self.lineLimit }.map { name, type in
            let message = "\(name) and its extensions have \(type.lineCount) lines, not "
            return Finding(path: type.path, line: type.line, message: message + "\(Self.lineLimit)")
        }
    }
}

/// Reports functions over 70 lines, counted from the first line to the closing brace.
func checkFunctions(_ source: Source) -> [Finding] {
    guard source.isSwift else { return [] }
    let head =
        #/
        ^ \s* (?: (?: @\w+ (?: \([^)]*\) )? | public | private | fileprivate | internal | package
            | static | mutating | consuming | borrowing | nonisolated (?: \(unsafe\) )?
            | override | final | convenience | required ) \s+ )*
        (?: func\b | init [?]? [\(<] | deinit\b | subscript\b )
        /#
    var findings: [Finding] = []
    for (start, line) in source.code.enumerated()
    where line.mentions("func", "init", "subscript") && line.prefixMatch(of: head) != nil {
        guard let end = closingLine(from: start, in: source.code), end - start >= 70 else {
            continue
        }
        let message = "a function of \(end - start + 1) lines, not 70"
        findings.append(Finding(path: source.path, line: start + 1, message: message))
    }
    return findings
}

/// Finds the last line of the function declared at line `start`, by matching its braces; nil if the
/// declaration has no body.
private func closingLine(from start: Int, in code: [String]) -> Int? {
    var braces = 0
    var parentheses = 0
    for index in start..<code.count {
        for character in code[index] {
            switch character {
            case "(": parentheses += 1
            case ")": parentheses -= 1
            case "{" where parentheses == 0 || braces > 0: braces += 1
            case "}" where braces > 0:
                braces -= 1
                if braces == 0 { return index }
            case "}" where parentheses == 0: return nil
            default: break
            }
        }
    }
    return nil
}

// MARK: words

/// The sans-I/O modules, which use no socket, file, clock, thread, task or system randomness.
let cores: Set<String> = [
    "Primitives", "Identity", "Wire", "Discovery", "Sessions", "Reachability", "Kademlia", "Gossip",
    "Presence", "Placement", "Pieces", "Pipelines", "Trust", "Circle", "MeshNode", "Simulation",
    "Accounting", "Policies", "Tasks", "Tensors", "JSON", "Images", "Vision", "Adapters",
    "Checkpoints", "Templates", "Tokenizers", "Transformers", "Grammars", "Gateway", "Training",
    "Datasets", "Chats", "Groups", "Tables", "Rendezvous", "Pairing", "PageLayout",
]

/// The Swift constructs that the sans-I/O cores must not use, such as clocks and tasks, each with
/// its alternative.
private let bannedInCores = [
    Rule(#"\b(ContinuousClock|SuspendingClock|Date|Duration)\b"#, "time is an argument (Instant)"),
    Rule(#"\bUUID\b|\bSystemRandomNumberGenerator\b"#, "chance is an argument (SeededRandom)"),
    Rule(#"\.random\(in:[^)]*\)(?<!using: &random\))"#, "chance is an argument: random(in:using:)"),
    Rule(#"\.(shuffled|randomElement)\(\)"#, "chance is an argument: using:"),
    Rule(#"\bhashValue\b"#, "a hash differs with every process"),
    Rule(#"\b(Task|async|await|actor)\b"#, "cores run to completion"),
    Rule(#"\bDispatch\w*"#, "cores know no thread"),
    Rule(#"(?<![.\w])print\("#, "cores emit events and no text"),
    Rule(
        #"\bimport (Foundation\w*|Glibc|Dispatch|Synchronization|CLinux)\b"#,
        "a core imports no machine"),
    Rule(#"@unchecked Sendable"#, "a core is a value"),
    Rule(#"\bstatic var \w+[^{]*$"#, "a core has no global state"),
]

private let bannedEverywhere = [
    Rule(#"\btry!|\bas!"#, "say what happens when it fails"),
    Rule(#"@testable"#, "tests test what is shipped"),
    Rule(#"-Ounchecked"#, "checks stay on"),
]

/// Reports the banned constructs in a Swift file, such as `try!` anywhere or a clock in a sans-I/O
/// core.
func checkWords(_ source: Source) -> [Finding] {
    guard source.isSwift, source.module != "bored-tidy" else { return [] }
    var rules = bannedEverywhere
    if let module = source.module, cores.contains(module) { rules += bannedInCores }
    let code = source.code.joined(separator: "\n")
    rules.removeAll { !$0.concerns(code) }
    var findings: [Finding] = []
    for (index, line) in source.code.enumerated() {
        for rule in rules {
            guard let word = rule.violation(in: line) else { continue }
            findings.append(
                Finding(path: source.path, line: index + 1, message: "'\(word)': \(rule.reason)"))
        }
    }
    return findings
}

/// For each C module, the Swift modules that are allowed to import it.
private let wrappers: [String: Set<String>] = [
    "CSodium": ["Identity", "Pairing"], "CLZ4": ["Wire"], "CPCRE2": ["Tokenizers"],
    "CKernels": ["Tensors"], "CModel": ["Store"],
    "CLinux": ["Mailboxes", "Platform", "Networking", "Engine", "Runtime"],
    "CCurl": ["Downloads"], "CEvent": ["HTTP"], "CEdit": ["Commands"],
    "CPage": ["Gateway"], "CMulticast": ["Networking"], "CRouter": ["Networking"],
    "CQRCode": ["Commands"], "CDecompress": ["HTTP", "TextInput"], "CSQLite": ["Database"],
    "CImage": ["ImageDecoding"], "CResample": ["Images"],
]

/// Checks that each C module is imported only by the Swift modules allowed to wrap it, and that C
/// symbols start with `bored_`.
func checkImports(_ source: Source) -> [Finding] {
    var findings: [Finding] = []
    for (index, line) in source.code.enumerated() {
        if line.mentions("import "),
            let match = line.firstMatch(of: /^\s*(?:public |internal |private )?import (\w+)/),
            let allowed = wrappers[String(match.1)], let module = source.module,
            !allowed.contains(module)
        {
            let message = "\(match.1) belongs to \(allowed.sorted().joined(separator: ", "))"
            findings.append(Finding(path: source.path, line: index + 1, message: message))
        }
        if source.path.contains("/include/"),
            let match = line.firstMatch(of: /^\w[\w \*]*?\b(\w+)\([^)]*/),
            !match.1.hasPrefix("bored_"), !line.hasPrefix("typedef"), !line.hasPrefix("#")
        {
            let message = "the C symbol \(match.1) lacks the prefix bored_"
            findings.append(Finding(path: source.path, line: index + 1, message: message))
        }
    }
    return findings
}

private let leftovers: [Rule] = {
    // Additional words to reject come from the environment, so they need not be written here.
    let more = ProcessInfo.processInfo.environment["BORED_TIDY_WORDS"] ?? ""
    let words = more.split(separator: ",").map {
        Rule("\\b" + NSRegularExpression.escapedPattern(for: String($0)) + "\\b", "")
    }
    return words + [
        Rule(#"\b(TODO|FIXME|XXX|HACK|WIP|stub|placeholder|lorem ipsum)\b"#, ""),
        Rule(#"(?<![\w./~-])/(home|root|work|Users)/\w"#, ""),
    ]
}()

/// Reports markers of unfinished work, and paths specific to one machine.
func checkLeftovers(_ path: String, _ text: String) -> [Finding] {
    let rules = leftovers.filter { $0.concerns(text) }
    var findings: [Finding] = []
    for (index, line) in text.split(separator: "\n", omittingEmptySubsequences: false).enumerated()
    {
        for rule in rules {
            guard let word = rule.violation(in: String(line)) else { continue }
            let message = "'\(word)' is not for a repository"
            findings.append(Finding(path: path, line: index + 1, message: message))
        }
    }
    return findings
}

// MARK: order

/// Reports iteration over a dictionary or a set in a core, because the order differs between
/// processes.
///
/// Only names declared with such a type in the same file are tracked. Iteration that is sorted on
/// the same line is allowed.
func checkOrder(_ source: Source) -> [Finding] {
    guard source.isSwift, let module = source.module, cores.contains(module) else { return [] }
    let declaration =
        #/
        (?:var|let) \s+ (\w+) \s*
        (?: : \s* (?: \[ [^\[\]\(]+ : \s | Set< | Dictionary< )
          | = \s* (?: \[ [^\[\]\(]+ : \s [^\[\]]+ \] \( | Set< | Set\( ) )
        /#
    var names: Set<String> = []
    for line in source.code where line.mentions("var", "let") && line.mentions("[", "Set", "Dict") {
        for match in line.matches(of: declaration) { names.insert(String(match.1)) }
    }
    // Indexes the lines by name first, because matching every name against every line is slow.
    var lines: [String: [Int]] = [:]
    for (index, line) in source.code.enumerated() where !names.isEmpty {
        let words = line.utf8.split { !(97...122 ~= $0 | 32) && !(48...57 ~= $0) && $0 != 95 }
        for word in Set(words.compactMap { String($0) }) where names.contains(word) {
            lines[word, default: []].append(index)
        }
    }
    let walks = "keys|values|map|compactMap|flatMap|filter|forEach|reduce|min|max|first|popFirst"
    var findings: [Finding] = []
    for name in names.sorted() {
        let rules = [
            Rule("\\bin (self\\.)?\(name)\\s*(\\{|where\\b|$)", ""),
            Rule("(?<![\\w.])(self\\.)?\(name)\\.(\(walks))\\b", ""),
        ]
        // A parameter of the enclosing function may shadow the name.
        let others = Rule("\\b\(name): (inout )?(\\[\\w+\\]|[A-Z])(?!ictionary<|et<)", "")
        for index in lines[name] ?? [] where !source.code[index].contains(".sorted") {
            for rule in rules where rule.violation(in: source.code[index]) != nil {
                let above = source.code[...index].reversed().prefix { !$0.hasPrefix("    }") }
                if above.contains(where: { others.violation(in: $0) != nil }) { continue }
                let message = "a walk over '\(name)', which has no order: use OrderedTable"
                findings.append(Finding(path: source.path, line: index + 1, message: message))
            }
        }
    }
    return findings
}

extension StringProtocol {
    /// Whether a line contains any of the given texts. This is a hundred times faster than a
    /// regular expression, so checks use it to skip most lines.
    func mentions(_ texts: String...) -> Bool {
        unsafe withCString { line in texts.contains { unsafe strstr(line, $0) != nil } }
    }
}
