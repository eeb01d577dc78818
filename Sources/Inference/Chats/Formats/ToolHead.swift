public import JSON
import Primitives

/// The parsed start of a tool call, up to its arguments.
struct ToolHead {
    /// The syntax of the arguments that follow the function name in a model's tool call.
    enum Rest {
        /// The tool call's arguments are JSON. `isInObject` is true if they are nested in an object
        /// that also holds the function name.
        case arguments(isInObject: Bool)
        case parameters
        /// The tool call's arguments are in a model-specific notation: Gemma's or Python's.
        case notation(ArgumentNotation)
        /// The whole tool call has already been parsed, and these are its arguments as JSON.
        case nothing(arguments: String)
    }

    var name: String
    var rest: Rest

    /// Parses the start of a tool call, from its opening delimiter or from a position where it
    /// needs none. Leaves the scanner at the start of the arguments.
    init(
        _ scanner: inout ToolScanner, _ form: ToolCallFormat, _ tools: [String: Tool],
        needsOpening: Bool
    ) throws(ToolScanner.Stop) {
        scanner.skipSpace()
        var opening: String?
        for text in form.openings where try scanner.skip(text) {
            opening = text
            scanner.skipSpace()
        }
        guard opening != nil || !needsOpening else { throw .mismatch }
        if try scanner.next == UInt8(ascii: "{") {
            self = try Self.object(&scanner)
        } else if case .marked(let marks) = form, opening == marks.openings.last {
            self = try Self.marked(&scanner, marks, tools)
        } else if try scanner.skip("<function=") {
            self = try Self.marked(&scanner, .functions, tools)
        } else if case .listed = form {
            self = try Self.listed(&scanner, tools)
        } else if case .python = form {
            self = try Self.python(&scanner, tools)
        } else {
            throw .mismatch
        }
        guard tools[name] != nil else { throw .mismatch }
    }

    /// Parses a tool call in a model family's own delimiters, from the function's name to the start
    /// of its arguments.
    private static func marked(
        _ scanner: inout ToolScanner, _ marks: ToolCallDelimiters, _ tools: [String: Tool]
    ) throws(ToolScanner.Stop) -> ToolHead {
        let name = try knownName(&scanner, tools)
        let next = try scanner.next
        // The match is only a prefix of a longer, unknown name.
        guard next != UInt8(ascii: "_"), next != UInt8(ascii: "-"), !next.isLetterOrDigit else {
            throw .mismatch
        }
        if let mark = marks.argumentsMark {
            _ = try scanner.text(upTo: mark, limit: Limits.toolNameByteCount)
        }
        guard marks.parameters == nil else { return ToolHead(name: name, rest: .parameters) }
        scanner.skipSpace()
        guard try scanner.next == UInt8(ascii: "{") else { throw .mismatch }
        return ToolHead(
            name: name,
            rest: marks.arguments == .gemma
                ? .notation(.gemma(GemmaArguments())) : .arguments(isInObject: false))
    }

    /// Consumes and returns the longest of the request's tool names that comes next in the model's
    /// output.
    private static func knownName(
        _ scanner: inout ToolScanner, _ tools: [String: Tool]
    ) throws(ToolScanner.Stop) -> String {
        let rest = scanner.bytes[scanner.index...]
        // One name may be a prefix of another.
        let isBegun = tools.keys.contains {
            $0.utf8.count > rest.count && $0.utf8.starts(with: rest)
        }
        guard !isBegun else { throw .incomplete }
        let fitting = tools.keys.filter { rest.starts(with: $0.utf8) }
        guard let name = fitting.max(by: { $0.utf8.count < $1.utf8.count }) else {
            throw .mismatch
        }
        scanner.index += name.utf8.count
        return name
    }

    private init(name: String, rest: Rest) {
        self.name = name
        self.rest = rest
    }

    // MARK: `{"name": …, "arguments": …}`

    private static let argumentKeys = ["arguments", "parameters", "args"]

    private static func object(_ scanner: inout ToolScanner) throws(ToolScanner.Stop) -> ToolHead {
        let start = scanner
        try scanner.expect("{")
        scanner.skipSpace()
        let key = try key(&scanner)
        guard (["name", "type"] + argumentKeys).contains(key) else { throw .mismatch }
        if key == "name", let name = try string(&scanner) {
            scanner.skipSpace()
            if try scanner.skip(",") {
                scanner.skipSpace()
                let second = try self.key(&scanner)
                if argumentKeys.contains(second),
                    try scanner.next == UInt8(ascii: "{")
                {
                    return ToolHead(name: name, rest: .arguments(isInObject: true))
                }
            }
        }
        // The keys are in another order, or the arguments are not an object: parse the whole call.
        scanner = start
        return try whole(&scanner)
    }

    /// Consumes a JSON object key in a tool call, and advances the scanner to the key's value.
    static func key(_ scanner: inout ToolScanner) throws(ToolScanner.Stop) -> String {
        guard let key = try string(&scanner) else { throw .mismatch }
        scanner.skipSpace()
        try scanner.expect(":")
        scanner.skipSpace()
        _ = try scanner.next
        return key
    }

    static func string(_ scanner: inout ToolScanner) throws(ToolScanner.Stop) -> String? {
        guard try scanner.next == UInt8(ascii: "\"") else { return nil }
        let bytes = try scanner.value()
        return (try? JSONValue(parsing: bytes))?.string
    }

    private static func whole(_ scanner: inout ToolScanner) throws(ToolScanner.Stop) -> ToolHead {
        let bytes = try scanner.value()
        guard let call = try? JSONValue(parsing: bytes),
            let name = call["name"]?.string
        else { throw .mismatch }
        let key = argumentKeys.first { call[$0] != nil } ?? "arguments"
        // The arguments keep their own text, because parsing rounds long numbers. Some models write
        // the object as a string.
        let written = try member(key, of: bytes)
        let arguments = call[key]?.string ?? written ?? "{}"
        guard JSONText.isObject(arguments) else { throw .mismatch }
        return ToolHead(name: name, rest: .nothing(arguments: arguments))
    }

    /// The text of the member `name` in the valid JSON object `bytes`, or nil if there is none.
    static func member(_ name: String, of bytes: [UInt8]) throws(ToolScanner.Stop)
        -> String?
    {
        var scanner = ToolScanner(bytes)
        var found: String?
        while try scanner.next != UInt8(ascii: "}") {
            scanner.index += 1
            scanner.skipSpace()
            let key = try key(&scanner)
            let start = scanner.index
            // A number or a word is consumed byte by byte.
            while try !",}".utf8.contains(scanner.next) { _ = try scanner.value() }
            if key == name { found = String(decoding: bytes[start..<scanner.index], as: UTF8.self) }
        }
        return found?.trimmed
    }

    // MARK: `[{…}, {…}]`, or `name{…}` with delimiters in between

    private static func listed(
        _ scanner: inout ToolScanner, _ tools: [String: Tool]
    ) throws(ToolScanner.Stop) -> ToolHead {
        if try scanner.skip("[") { scanner.skipSpace() }
        if try scanner.next == UInt8(ascii: "{") { return try object(&scanner) }
        let name = try knownName(&scanner, tools)
        if try scanner.skip("[CALL_ID]") {
            while try scanner.next != UInt8(ascii: "["), try scanner.next != UInt8(ascii: "{") {
                scanner.index += 1
            }
        }
        if try scanner.next == UInt8(ascii: "[") { try scanner.expect("[ARGS]") }
        scanner.skipSpace()
        guard try scanner.next == UInt8(ascii: "{") else { throw .mismatch }
        return ToolHead(name: name, rest: .arguments(isInObject: false))
    }

    // MARK: `[name(argument=value), …]`

    private static func python(
        _ scanner: inout ToolScanner, _ tools: [String: Tool]
    ) throws(ToolScanner.Stop) -> ToolHead {
        if try scanner.skip("[") { scanner.skipSpace() }
        if try scanner.next == UInt8(ascii: "{") { return try object(&scanner) }
        let name = try knownName(&scanner, tools)
        scanner.skipSpace()
        try scanner.expect("(")
        let names = tools[name]?.parameters["properties"]?.object?.keys ?? []
        return ToolHead(name: name, rest: .notation(.python(PythonArguments(names: names))))
    }
}

extension JSONText {
    /// Whether `text` is exactly one complete JSON object.
    public static func isObject(_ text: String) -> Bool {
        (try? JSONValue(parsing: Array(text.utf8)))?.object != nil
    }
}
