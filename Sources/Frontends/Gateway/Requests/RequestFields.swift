import Chats
import JSON
import Primitives

/// Typed access to the fields of a JSON request. Null counts as absent. A wrong type or an
/// out-of-range value throws an error that names the field.
struct RequestFields {
    /// What has been read, shared by a request and the objects in it.
    private final class Log {
        var paths: Set<String> = []
        /// The prefixes of the objects that have been read by member, and not as a whole.
        var opened: Set<String> = []
    }

    let object: JSONObject
    /// Nil within lists, such as the messages.
    private var log: Log?
    /// The path of this JSON object within the request, such as `messages[0].`, which prefixes
    /// field names in error messages.
    private let prefix: String

    init(_ body: [UInt8]) throws(GatewayError) {
        let json: JSONValue
        do throws(JSONError) {
            json = try JSONValue(parsingRequest: body)
        } catch {
            throw GatewayError(.invalidRequest, "The request body is not valid JSON: \(error)")
        }
        try self.init(json, named: "")
        log = Log()
    }

    init(_ value: JSONValue, named name: String) throws(GatewayError) {
        guard let object = value.object else {
            let subject = name.isEmpty ? "The request" : "'\(name)'"
            throw GatewayError(
                .invalidRequest, "\(subject) must be an object, not \(value.kind).",
                parameter: name.isEmpty ? nil : name)
        }
        self.object = object
        prefix = name.isEmpty ? "" : name + "."
    }

    subscript(_ name: String) -> JSONValue? {
        log?.opened.insert(prefix)
        guard let value = object[name], value != .null else { return nil }
        log?.paths.insert(prefix + name)
        return value
    }

    private func wasRead(_ name: String) -> Bool { log?.paths.contains(prefix + name) == true }

    /// The paths of a field if it is unread, or else of its unread members.
    func unread(_ name: String) -> [String] {
        guard wasRead(name) else { return [fullName(name)] }
        guard log?.opened.contains(prefix + name + ".") == true, let inner = try? object(name)
        else { return [] }
        return zip(inner.object.keys, inner.object.values)
            .filter { $1 != .null && !FieldRule.labels.contains($0) }.flatMap { inner.unread($0.0) }
    }

    /// Counts a field as unread, so that it is reported as ignored.
    func ignore(_ name: String) { log?.paths.remove(prefix + name) }

    /// Reads a setting that has several names. The first counts, and any that disagrees is ignored.
    func first<Value: Equatable>(
        of names: [String], _ read: (String) throws(GatewayError) -> Value?
    ) throws(GatewayError) -> Value? {
        var first: Value?
        for name in names {
            guard let value = try read(name) else { continue }
            if first == nil { first = value } else if value != first { ignore(name) }
        }
        return first
    }

    /// Whether a field has a value other than those with which clients switch a feature off.
    func isOn(_ name: String) -> Bool { self[name].map { !FieldRule.Neutral.off.has($0) } ?? false }

    func string(_ name: String) throws(GatewayError) -> String? {
        try read(name, "a string") { $0.string }
    }

    func bool(_ name: String) throws(GatewayError) -> Bool? {
        try read(name, "true or false") { $0.bool }
    }

    func array(_ name: String) throws(GatewayError) -> [JSONValue]? {
        try read(name, "an array") { $0.array }
    }

    func object(_ name: String) throws(GatewayError) -> RequestFields? {
        guard let value = self[name] else { return nil }
        var fields = try RequestFields(value, named: prefix + name)
        fields.log = log
        return fields
    }

    /// Reads a request field that is an array of objects. Errors name the element, such as
    /// `messages[2].role`.
    func objects(_ name: String) throws(GatewayError) -> [RequestFields]? {
        guard let values = try array(name) else { return nil }
        var objects: [RequestFields] = []
        for (index, value) in values.enumerated() {
            objects.append(try RequestFields(value, named: "\(prefix)\(name)[\(index)]"))
        }
        return objects
    }

    /// Reads a request field that lists chat messages or conversation items, enforcing the limit on
    /// their number.
    func messages(_ name: String) throws(GatewayError) -> [RequestFields]? {
        guard try array(name)?.count ?? 0 <= Limits.messageCount else {
            throw wrong(name, "'\(name)' can have at most \(Limits.messageCount) messages.")
        }
        return try objects(name)
    }

    /// The index of a chat's latest message, before which its history lies. System messages and a
    /// partial response at the end don't count.
    static func latestIndex(in messages: [RequestFields]) -> Int {
        let roles = messages.map { $0["role"]?.string ?? "" }
        let spoken = roles.indices.filter { !["system", "developer"].contains(roles[$0]) }
        let isPrefilled = spoken.count > 1 && spoken.last.map { roles[$0] } == "assistant"
        return spoken.dropLast(isPrefilled ? 1 : 0).last ?? 0
    }

    func integer(_ name: String, in range: ClosedRange<Int>) throws(GatewayError) -> Int? {
        let wanted =
            switch (range.lowerBound, range.upperBound) {
            case (.min, .max): ""
            case (let least, .max): ", \(least) or more"
            case (let least, let most): " from \(least) to \(most)"
            }
        return try read(name, "an integer" + wanted) { value in
            value.integer.flatMap { range.contains($0) ? $0 : nil }
        }
    }

    func number(_ name: String, in range: ClosedRange<Float>) throws(GatewayError) -> Float? {
        try read(name, "a number from \(range.lowerBound) to \(range.upperBound)") { value in
            value.number.flatMap { range.contains(Float($0)) ? Float($0) : nil }
        }
    }

    /// Parses a limit on generated tokens, such as `max_tokens`. Returns nil for -1, which some
    /// clients send for "no limit".
    func ceiling(_ name: String, least: Int = 1) throws(GatewayError) -> Int? {
        if self[name]?.integer == -1 { return nil }
        return try integer(name, in: least ... .max)
    }

    /// Parses texts that are sought in a response, given as one string or an array. Empty strings
    /// are dropped.
    func stopStrings(_ name: String, limit: Int = Limits.stopStringCount) throws(GatewayError)
        -> [String]
    {
        guard let value = self[name] else { return [] }
        let texts = (value.array ?? [value]).map(\.string)
        let stops = texts.compactMap { $0 }.filter { !$0.isEmpty }
        guard !texts.contains(nil), stops.count <= limit,
            stops.allSatisfy({ $0.utf8.count <= Limits.stopStringByteCount })
        else {
            throw wrong(
                name,
                "'\(fullName(name))' must be a string or an array of up to \(limit) strings, each "
                    + "at most \(Limits.stopStringByteCount) bytes long.")
        }
        return stops
    }

    func tokenIDs(_ name: String, limit: Int) throws(GatewayError) -> [Int]? {
        try read(name, "an array of up to \(limit) token IDs") { value in
            value.tokenIDs.flatMap { $0.count <= limit ? $0 : nil }
        }
    }

    /// Unwraps the value of a required request field, or throws an error that says the field is
    /// missing.
    func required<Value>(_ name: String, _ value: Value?) throws(GatewayError) -> Value {
        guard let value else { throw wrong(name, "'\(fullName(name))' is missing.") }
        return value
    }

    /// A field's full path within the JSON request, such as `messages[2].role`, for error messages.
    func fullName(_ name: String) -> String { prefix + name }

    /// An invalid-request error about the field `name`.
    func wrong(_ name: String, _ sentence: String) -> GatewayError {
        GatewayError(.invalidRequest, sentence, parameter: prefix + name)
    }

    private func read<Value>(
        _ name: String, _ wanted: String, _ convert: (JSONValue) -> Value?
    ) throws(GatewayError) -> Value? {
        guard let value = self[name] else { return nil }
        guard let converted = convert(value) else {
            throw wrong(name, "'\(prefix)\(name)' must be \(wanted), not \(value.kind).")
        }
        return converted
    }
}

extension JSONValue {
    /// The elements of an array that has only token IDs.
    var tokenIDs: [Int]? {
        let ids = array?.compactMap(\.integer).filter { $0 >= 0 }
        return ids?.count == array?.count ? ids : nil
    }
}
