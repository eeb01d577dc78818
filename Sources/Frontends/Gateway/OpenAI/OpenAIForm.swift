import Chats
import JSON

/// Parsing of the fields in an OpenAI request that constrain the response to JSON (structured
/// outputs).
extension OpenAI {
    /// Parses an OpenAI request's `response_format`: text, any JSON object, or JSON that matches a
    /// schema.
    static func form(_ fields: RequestFields) throws(GatewayError) -> ResponseFormat {
        let other = try OtherServersForms.read(fields)
        guard let format = try fields.object("response_format") else { return other }
        let type = try format.required("type", format.string("type"))
        switch type {
        case "text": return other
        case "json_object":
            // llama.cpp's server takes a schema here.
            return format["schema"].map(ResponseFormat.schema) ?? .json
        case "json_schema":
            let named = try format.required("json_schema", format.object("json_schema"))
            guard let schema = named["schema"] else { return .json }
            return .schema(schema)
        default:
            throw format.wrong(
                "type",
                "'response_format.type' must be 'text', 'json_object' or 'json_schema', "
                    + "not '\(type)'.")
        }
    }
}

/// Parses the structured output fields of vLLM, SGLang and llama.cpp's server, which their clients
/// also send to this server.
enum OtherServersForms {
    /// Reads a response format from the request fields of vLLM, SGLang or llama.cpp. Throws for
    /// constraints that can't be enforced, such as a regex, because ignoring them would produce
    /// output that the client does not expect.
    static func read(_ fields: RequestFields) throws(GatewayError) -> ResponseFormat {
        let names = [
            "guided_regex", "guided_choice", "guided_grammar", "grammar", "regex", "ebnf",
        ]
        try refuse(names, in: fields)
        if let outputs = try fields.object("structured_outputs") {
            try refuse(["regex", "choice", "grammar", "structural_tag"], in: outputs)
            if let form = try schema("json", in: outputs) { return form }
            if try outputs.bool("json_object") ?? false { return .json }
        }
        for name in ["guided_json", "json_schema"] {
            if let form = try schema(name, in: fields) { return form }
        }
        return .text
    }

    private static func refuse(_ names: [String], in fields: RequestFields) throws(GatewayError) {
        for name in names {
            guard let value = fields[name], value.string != "" else { continue }
            throw .unsupported(
                fields.fullName(name),
                "use a JSON Schema in 'response_format', with 'enum' for choices or 'pattern' for "
                    + "a regular expression")
        }
    }

    /// Reads a JSON Schema from the request field `name`, which holds either an object or a string
    /// of JSON.
    private static func schema(
        _ name: String, in fields: RequestFields
    ) throws(GatewayError) -> ResponseFormat? {
        guard let value = fields[name], value.string != "" else { return nil }
        let schema = value.string.flatMap { try? JSONValue(parsing: Array($0.utf8)) } ?? value
        guard schema.object != nil else {
            throw fields.wrong(
                name, "'\(fields.fullName(name))' must be a JSON Schema, not \(schema.kind).")
        }
        return .schema(schema)
    }
}
