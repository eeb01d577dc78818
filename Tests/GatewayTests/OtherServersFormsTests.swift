import Chats
import Gateway
import JSON
import Testing

/// Tests the structured output fields of vLLM, SGLang and llama.cpp's server.
@Suite struct `the form of an answer in words of other servers` {
    private func call(_ path: String, _ others: String) -> TestCall {
        let input =
            path == "/v1/completions"
            ? #""prompt":"a""#
            : path == "/v1/responses"
                ? #""input":"a""# : #""messages":[{"role":"user","content":"a"}]"#
        return TestCall(path, "{\(input),\(others)}")
    }

    private static let paths = ["/v1/chat/completions", "/v1/completions", "/v1/responses"]

    @Test(arguments: paths) func `is kept where it is a schema`(path: String) throws {
        let schema = #"{"type":"object"}"#
        let wanted = ResponseFormat.schema(try JSONValue(parsing: Array(schema.utf8)))
        for field in [
            #""guided_json":\#(schema)"#, #""json_schema":\#(schema)"#,
            #""structured_outputs":{"json":\#(schema),"disable_any_whitespace":true}"#,
            #""guided_json":"{\"type\":\"object\"}""#,
        ] {
            #expect(try call(path, field).request().form == wanted, "\(field)")
        }
        let object = #""structured_outputs":{"json_object":true}"#
        #expect(try call(path, object).request().form == .json)
        #expect(try call(path, #""grammar":"","guided_json":null"#).request().form == .text)
    }

    @Test(arguments: paths) func `is refused by name where it is not`(path: String) throws {
        for (field, name) in [
            (#""guided_choice":["yes",1]"#, "guided_choice"),
            (#""guided_regex":7"#, "guided_regex"), (#""grammar":"root ::= \"a\"""#, "grammar"),
            (#""structured_outputs":{"grammar":"a"}"#, "structured_outputs.grammar"),
            (#""json_schema":[1]"#, "json_schema"),
        ] {
            let error = try call(path, field).error()
            #expect(error.parameter == name)
            #expect(error.message.contains(name))
        }
    }
}
