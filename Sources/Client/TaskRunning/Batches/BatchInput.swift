import Chats
import Glibc
import Identity
public import JSON
import Platform
import Primitives
public import Tables
import TextInput

/// The files with a batch's requests. They are read once to check them, and again to run them.
public struct BatchInput: Sendable {
    public let files: [String]
    private var isUpload = false
    private var omissions = Omissions()

    /// Takes files and directories in any form that a table of JSON may have.
    ///
    /// - Parameter outputs: The batch's own files, which may lie in one of the directories.
    public init(paths: [String], excluding outputs: [String]) throws(TableError) {
        let own = outputs.map(Files.realPath)
        let found = try InputPaths(paths)
        files = found.files.filter { !own.contains(Files.realPath($0)) }
        omissions = found.omissions
        guard !files.isEmpty else { throw TableError("The input has no file but the output.") }
        for path in files
        where path == "-" || Files.permissions(path) != nil && Files.byteCount(path) == nil {
            throw TableError(
                "\(path) is not a regular file. The input is read twice, so save it to a file "
                    + "first.")
        }
    }

    /// Takes a file from an API client. It is not decompressed, so its size bounds the work.
    public init(upload path: String) { (files, isUpload) = ([path], true) }

    public func open() throws(TableError) -> JoinedTable {
        var hints = TableReader.Hints(format: .json)
        hints.rowByteLimit = Limits.tableLineByteCount
        hints.parse = { bytes throws(JSONError) in try JSONValue(parsingRequest: bytes) }
        guard isUpload else {
            return try JoinedTable(files: files, omissions: omissions, hints: hints)
        }
        return try JoinedTable(files: files) { path throws(TableError) in
            var offset = 0
            return try TableReader("the input file", hints: hints) { () throws(TableError) in
                guard let part = try? File(path, O_RDONLY).read(at: offset, count: 1 << 18) else {
                    throw TableError("The input file is lost. Upload it again.")
                }
                offset += part.count
                return part
            }
        }
    }
}

/// One request of a batch: an HTTP API call without a connection.
public struct BatchRequest: Sendable {
    /// A string or a whole number.
    public let customID: JSONValue
    public let method: String
    public let url: String
    public let body: JSONObject
    /// The names of the line's other members, which mean nothing.
    public let otherNames: [String]
    /// The hash of what the request says, however it is written. Its result carries it.
    public let digest: BatchDigest
    /// The hash of the line, which yields the default seed. Results of older releases carry it.
    public let textDigest: BatchDigest
    public let location: RowLocation

    public init(_ row: TableRow) throws(BatchProblem) {
        let json: JSONValue
        do { json = try row.value.get() } catch {
            throw BatchProblem(row.location, "invalid_json_line", "\(error.cause) \(error.remedy)")
        }
        guard json.object != nil else {
            throw BatchProblem(
                row.location, "invalid_json_line", "A request must be an object, not \(json.kind).")
        }
        func lacking(_ name: String, _ example: String) -> BatchProblem {
            BatchProblem(
                row.location, "missing_required_parameter",
                "The request needs a \"\(name)\" such as \(example).")
        }
        func string(_ name: String, _ example: String) throws(BatchProblem) -> String {
            guard let value = json[name]?.string, !value.isEmpty else {
                throw lacking(name, "\"\(example)\"")
            }
            return value
        }
        customID =
            if case .integer(let number) = json["custom_id"] { .integer(number) } else {
                .string(try string("custom_id", "request-\(row.line)"))
            }
        method = try string("method", "POST").uppercased()
        url = try string("url", "/v1/chat/completions")
        guard let whole = json["body"]?.object else {
            throw lacking("body", #"{"model": "NAME", "messages": […]}"#)
        }
        // Results go to a file, so streaming options are dropped.
        body = JSONObject(whole) { name, _ in name != "stream" && name != "stream_options" }
        otherNames = json.object?.keys.filter { !Self.names.contains($0) } ?? []
        let said = JSONValue.array([
            customID, .string(method), .string(url),
            Self.canonical(.object(body), isOrdered: false),
        ])
        digest = BatchDigest(of: Array(JSONText.of(said).utf8))
        (textDigest, location) = (BatchDigest(of: row.source), row.location)
    }

    private static let names: Set = ["custom_id", "method", "url", "body"]
    /// The fields within which the order of members never reaches the model. In schemas, it does.
    private static let unordered: Set = ["messages", "input", "content", "options", "logit_bias"]

    /// A value as it stays when a tool rewrites it: `1.0` is 1, and where their order has no
    /// meaning, members are sorted and not null.
    private static func canonical(_ value: JSONValue, isOrdered: Bool) -> JSONValue {
        if let all = value.array { return .array(all.map { canonical($0, isOrdered: isOrdered) }) }
        guard let object = value.object else {
            return value.integer.map { .integer(Int64($0)) } ?? value
        }
        var members = Array(zip(object.keys, object.values))
        if !isOrdered { members = members.filter { $1 != .null }.sorted { $0.0 < $1.0 } }
        var result = JSONObject()
        for (name, member) in members {
            // The input of one of Anthropic's tool calls is rendered as it is written.
            let isFree = unordered.contains(name) && (name != "input" || member.array != nil)
            result.add(canonical(member, isOrdered: isOrdered || !isFree), for: name)
        }
        return .object(result)
    }
}

/// What is wrong with one request of a batch.
public struct BatchProblem: Error, Hashable, CustomStringConvertible {
    public let location: RowLocation
    /// The kind of problem, as the Batch API names it.
    public let code: String
    public let message: String

    public init(_ location: RowLocation, _ code: String, _ message: String) {
        (self.location, self.code, self.message) = (location, code, message)
    }

    public var description: String { "\(location.capitalized): \(message)" }
}

/// A 64-bit content hash that identifies a request, a custom ID or a set of settings.
public struct BatchDigest: Hashable, Sendable {
    public let value: UInt64

    init(value: UInt64) { self.value = value }

    /// Sixteen hexadecimal digits.
    public var text: String {
        let digits = String(value, radix: 16)
        return String(repeating: "0", count: 16 - digits.utf8.count) + digits
    }

    public init(of bytes: [UInt8]) {
        value = SHA256.hash(bytes).prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }
}

extension JSONObject {
    /// Creates a JSON object with those members of another that satisfy a predicate.
    fileprivate init(_ object: JSONObject, where isWanted: (String, JSONValue) -> Bool) {
        self.init()
        for (name, value) in zip(object.keys, object.values) where isWanted(name, value) {
            add(value, for: name)
        }
    }
}
