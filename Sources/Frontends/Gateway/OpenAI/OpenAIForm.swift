import Chats
import JSON

/// Parsing of the fields in an OpenAI request that constrain the response to JSON (structured
/// outputs).
extension OpenAI {
    /// Parses an OpenAI request's `response_format`: text, any JSON object, or JSON that matches a
    /// schema.
    static func form(_ fields: RequestFields) throws(GatewayError) -> ResponseFormat {
        guard let format = try fields.object("response_format") else { return .text }
        let type = try format.required("type", format.string("type"))
        switch type {
        case "text": return .text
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
