import Chats
import JSON
import Primitives

/// The fields with which the clients of vLLM, SGLang and llama.cpp constrain a response.
extension RequestFields {
    /// Returns the one format that these fields and the API's own ask for.
    func responseFormat(beside own: ResponseFormat) throws(GatewayError) -> ResponseFormat {
        let outputs = try object("structured_outputs")
        let places: [(RequestFields?, String, Reading)] = [
            (outputs, "json", Self.schema), (self, "guided_json", Self.schema),
            (self, "json_schema", Self.schema), (outputs, "regex", Self.pattern),
            (self, "guided_regex", Self.pattern), (self, "regex", Self.pattern),
            (outputs, "choice", Self.choice), (self, "guided_choice", Self.choice),
            (outputs, "json_object", { _, _ in .json }),
        ]
        var form = own
        for case (let fields?, let name, let read) in places
        where fields.isOn(name) || fields[name]?.object != nil {
            let other = try read(fields, name)
            switch (form, other) {
            case (.text, _), (.json, .schema), (other, _): form = other
            case (.schema, .json): break
            default:
                throw fields.wrong(
                    name,
                    "'\(fields.fullName(name))' contradicts another constraint on the response. "
                        + "Send only one.")
            }
        }
        return form
    }

    private typealias Reading = (RequestFields, String) throws(GatewayError) -> ResponseFormat

    /// Reads a JSON Schema, which is either an object or a string of JSON.
    private static func schema(_ fields: RequestFields, _ name: String) throws(GatewayError)
        -> ResponseFormat
    {
        let value = fields[name] ?? .null
        let schema = value.string.flatMap { try? JSONValue(parsing: Array($0.utf8)) } ?? value
        guard schema.object != nil else {
            throw fields.wrong(
                name, "'\(fields.fullName(name))' must be a JSON Schema, not \(schema.kind).")
        }
        return .schema(schema)
    }

    private static func pattern(_ fields: RequestFields, _ name: String) throws(GatewayError)
        -> ResponseFormat
    {
        .pattern(try fields.required(name, fields.string(name)))
    }

    private static func choice(_ fields: RequestFields, _ name: String) throws(GatewayError)
        -> ResponseFormat
    {
        let values = try fields.array(name) ?? []
        let texts = values.compactMap(\.string)
        guard texts.count == values.count,
            texts.reduce(0, { $0 + 1 + $1.utf8.count }) <= Limits.choicesByteCount
        else {
            throw fields.wrong(
                name,
                "'\(fields.fullName(name))' must be an array of strings with at most "
                    + "\(Limits.choicesByteCount) bytes in all.")
        }
        return .choice(texts)
    }
}
