import Commands
import Primitives
import Testing

private let command = CommandSpecification(
    "node", "Runs a node.", operands: "[NAME]", operandCount: 0...1,
    options: [
        OptionSpecification(
            .listen, .value("ADDR:PORT"), "where to listen", standard: "0.0.0.0:7777"),
        OptionSpecification(.peer, .list("ADDR:PORT"), "a peer to join"),
        OptionSpecification(.maxTokens, .value("N"), "how many tokens"),
        OptionSpecification(.memory, .value("SIZE"), "memory to lend"),
        OptionSpecification(.json, .flag, "say it in JSON"),
        OptionSpecification(.config, .value("PATH"), "a file of settings"),
    ])

private func settings(
    _ arguments: [String], environment: [String: String] = [:], file: String? = nil
) throws -> Settings {
    try Settings(
        command, arguments: arguments, environment: { environment[$0] },
        readFile: { _ in file.map { Array($0.utf8) } })
}

private func refusal(
    _ arguments: [String], environment: [String: String] = [:], file: String? = nil
) -> String? {
    let error = #expect(throws: UsageError.self) {
        try settings(arguments, environment: environment, file: file)
    }
    return error?.description
}

/// Tests option parsing, precedence, error messages and help layout.
struct SettingsTests {
    @Test
    func `the command line wins over the environment, that over the file, that over defaults`()
        throws
    {
        let file = #"{"listen": "1.1.1.1:1", "max-tokens": 5, "json": true, "text": "x"}"#
        #expect(try settings([]).string(.listen) == "0.0.0.0:7777")
        let one = try settings(["--config", "f"], file: file)
        #expect(one.string(.listen) == "1.1.1.1:1")
        #expect(try one.integer(.maxTokens, in: 1...10) == 5)
        #expect(one.flag(.json))
        let environment = ["BORED_LISTEN": "2.2.2.2:2", "BORED_CONFIG": "f", "BORED_JSON": "0"]
        let two = try settings([], environment: environment, file: file)
        #expect(two.string(.listen) == "2.2.2.2:2")
        #expect(!two.flag(.json))
        let three = try settings(["--listen=3.3.3.3:3"], environment: environment, file: file)
        #expect(try three.address(.listen) == PeerAddress(3, 3, 3, 3, port: 3))
    }

    @Test func `a file's flags are read like the environment's, and its mistakes are told`() throws
    {
        for (text, isSet) in [("true", true), ("1", true), ("\"0\"", false)] {
            let file = "{\"json\": \(text)}"
            #expect(try settings(["--config", "f"], file: file).flag(.json) == isSet)
        }
        #expect(
            refusal(["--config", "f"], file: #"{"json": "yes"}"#)
                == "In f, 'json' must be 1 or 0, not 'yes'.")
        #expect(
            refusal(["--config", "f"], file: #"{"memroy": "2G"}"#)
                == "In f, 'memroy' is not an option of any command.")
    }

    @Test(arguments: [
        ("{\"json\": true, // always\n}", "Line 1, column 16: JSON does not allow comments"),
        ("# mine\n{}", "Line 1, column 1: JSON does not allow comments"),
        ("{\n  \"json\": true,\n}", "Line 3, column 1: JSON does not allow trailing commas"),
        ("{'json': true}", "Line 1, column 2: strings and keys need straight"),
        ("{\n\u{201C}json\u{201D}: true}", "Line 2, column 1: strings and keys need"),
        ("{\"json\": true", "Line 1, column 14: unexpected end of input"),
        (" \n", "it is empty"),
    ])
    func `a file that is nearly JSON is told what to mend, and where`(file: String, words: String) {
        let sentence = refusal(["--config", "f"], file: file) ?? ""
        #expect(sentence.hasPrefix("The configuration file f is not valid JSON. "), "\(sentence)")
        #expect(sentence.contains(words), "\(sentence)")
    }

    @Test func `a file may be in UTF-16, and one in another encoding is told to be saved anew`()
        throws
    {
        func read(_ bytes: [UInt8]) throws -> Settings {
            try Settings(
                command, arguments: ["--config", "f"], environment: { _ in nil },
                readFile: { _ in bytes })
        }
        let text = "{\r\n\"listen\": \"zürich:1\"}"
        let units = ([0xFEFF] + Array(text.utf16)).map { ($0, $0.byteSwapped) }
        for isSwapped in [false, true] {
            let bytes = units.flatMap { pair in
                let unit = isSwapped ? pair.1 : pair.0
                return [UInt8(truncatingIfNeeded: unit), UInt8(truncatingIfNeeded: unit >> 8)]
            }
            #expect(try read(bytes).string(.listen) == "zürich:1")
        }
        #expect(try read([0xEF, 0xBB, 0xBF] + Array(text.utf8)).string(.listen) == "zürich:1")
        // The text encoded as Windows-1252.
        let old = Array(text.utf16).map { UInt8($0) }
        let error = #expect(throws: UsageError.self) { try read(old) }
        #expect(
            error?.description
                == "The configuration file f is not valid UTF-8 (line 2). Save it as UTF-8.")
    }

    @Test func `lists come from repetition, commas or an array`() throws {
        let peers = ["a:1", "b:2"]
        #expect(try settings(["--peer", "a:1", "--peer=b:2"]).list(.peer) == peers)
        #expect(try settings([], environment: ["BORED_PEERS": "a:1, b:2"]).list(.peer) == peers)
        #expect(
            try settings(["--config", "f"], file: #"{"peer": ["a:1", "b:2"]}"#).list(.peer)
                == peers)
    }

    @Test func `a list is called by its plural in the environment`() {
        func name(_ option: OptionName, _ kind: OptionKind, variable: String? = nil) -> String {
            OptionSpecification(option, kind, "", variable: variable).environmentName
        }
        #expect(name(.maxTokens, .value("N")) == "BORED_MAX_TOKENS")
        #expect(name(.peer, .list("ADDR:PORT")) == "BORED_PEERS")
        #expect(name(.hours, .list("FROM-TO"), variable: "hours") == "BORED_HOURS")
        #expect(name(.logitBias, .list("ID=B"), variable: "logit-biases") == "BORED_LOGIT_BIASES")
    }

    @Test func `operands may be a dash, a negative number, or anything behind two dashes`() throws {
        #expect(try settings(["-"]).operands == ["-"])
        #expect(try settings(["-5"]).operands == ["-5"])
        #expect(try settings(["--", "--json"]).operands == ["--json"])
        #expect(try settings(["--json", "--help", "--nonsense"]).wantsHelp)
    }

    @Test(arguments: [
        (["--lisen", "x"], "bored node has no option --lisen. Did you mean --listen?"),
        (["--xyzzy"], "bored node has no option --xyzzy. See bored node --help."),
        (["-l"], "bored node has no option -l. Did you mean --listen?"),
        (["-listen"], "bored node has no option -listen. Did you mean --listen?"),
        (["--port=80"], "bored node has no option --port. Did you mean --listen ADDR:PORT?"),
        (["--listen"], "--listen needs a value: --listen ADDR:PORT."),
        (["--json=yes"], "--json takes no value."),
        (["--memory", "1", "--memory", "2"], "--memory was given more than once."),
        (["a", "b"], "Unexpected argument 'b'. See bored node --help."),
        (["--config", "f"], "Cannot read the configuration file f."),
    ])
    func `a mistake is answered by one sentence`(arguments: [String], sentence: String) {
        #expect(refusal(arguments) == sentence)
    }

    @Test(arguments: ["{", "[]", #"{"listen": null}"#, #"{"listen": ["a", "b"]}"#])
    func `a file of another form is refused`(file: String) {
        #expect(refusal(["--config", "f"], file: file) != nil)
    }

    @Test(arguments: [
        ("512B", 512), ("1k", 1_024), ("300M", 300 << 20), ("2G", 2 << 30), ("1.5GiB", 3 << 29),
        ("4kb", 4_096), ("0", 0), ("8000000000", 8_000_000_000),
    ])
    func `sizes have units`(text: String, byteCount: Int) throws {
        #expect(try settings(["--memory", text]).byteCount(.memory) == byteCount)
    }

    @Test(arguments: [
        ("node", "memory", "8", "8G"), ("node", "memory", "0.5", "0.5G"),
        ("node", "memory", "16384", "16384M"), ("node", "disk", "500", "500G"),
        ("job run", "max-memory", "64", "64M"), ("job run", "max-output", "64", nil),
    ])
    func `a size that lacks its unit is refused with the likely one`(
        name: String, option: String, text: String, likely: String?
    ) throws {
        let command = try Help.command(name, among: Program.specifications)
        let option = try #require(command.options.first { $0.name.rawValue == option })
        let settings = try Settings(
            command, arguments: name == "node" ? [] : ["a.wasm"],
            environment: { $0 == option.environmentName ? text : nil }, readFile: { _ in nil })
        guard let likely else { return #expect(try settings.byteCount(option.name) == Int(text)) }
        let error = #expect(throws: UsageError.self) { try settings.byteCount(option.name) }
        #expect(
            error?.description
                == "--\(option.name) \(text) (\(option.environmentName)) has no unit, so it would "
                + "mean \(text) bytes. Did you mean \(likely)?")
    }

    @Test(arguments: ["", "G", "-1G", "1.2.3M", "5X", "99999999T"])
    func `what is no size is refused`(text: String) throws {
        let settings = try settings(["--memory=" + text])
        #expect(throws: UsageError.self) { try settings.byteCount(.memory) }
    }

    @Test func `numbers out of bounds are refused in a sentence`() throws {
        let settings = try settings(["--max-tokens", "0"])
        let error = #expect(throws: UsageError.self) {
            try settings.integer(.maxTokens, in: 1...10)
        }
        #expect(error?.description == "--max-tokens takes an integer from 1 to 10, not '0'.")
    }

    @Test func `help is aligned`() {
        let lines = Help.text(of: command, .full).split(separator: "\n").map(String.init)
        #expect(lines[0] == "usage: bored node [NAME] [options]")
        #expect(lines.allSatisfy { $0.count <= 80 && !$0.hasSuffix(" ") })
        #expect(lines.contains { $0.contains("--peer ADDR:PORT...") })
        let columns = lines.drop { $0 != "common options:" }.dropFirst().compactMap { line in
            line.firstRange(of: "where to").map {
                line.distance(from: line.startIndex, to: $0.lowerBound)
            }
                ?? line.firstRange(of: "memory to").map {
                    line.distance(from: line.startIndex, to: $0.lowerBound)
                }
        }
        #expect(columns.count == 2 && columns[0] == columns[1])
    }

    @Test func `an unknown command is answered with the nearest`() {
        let error = #expect(throws: UsageError.self) {
            try Help.command("nod", among: [command])
        }
        #expect(error?.description == "Unknown command 'nod'. Did you mean bored node?")
    }
}
