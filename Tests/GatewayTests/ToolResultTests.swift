import Chats
import Gateway
import JSON
import Testing

/// Tests how tool calls and results are passed to the chat template.
@Suite struct `results of tools` {
    private func messages(
        _ path: String, _ messages: String, template: String?
    ) throws -> [JSONValue] {
        let body = #"{"model":"m","messages":[{"role":"user","content":"a"},\#(messages)]}"#
        let request = try TestCall(path, body).request().prepared(for: .test(template: template))
        guard case .chat(let chat) = request.prompts[0] else { throw TestFailure(text: "no chat") }
        return chat.messages
    }

    private static func call(_ name: String, _ id: String?) -> String {
        let id = id.map { #""id":"\#($0)","# } ?? ""
        return #"{\#(id)"type":"function","function":{"name":"\#(name)","arguments":{"x":1}}}"#
    }

    private static let laterFirst = #"""
        {"role":"assistant","content":null,"tool_calls":[\#(call("f", "c1")),\#(call("f", "c2"))]},
        {"role":"tool","tool_call_id":"c2","content":"two"},
        {"role":"tool","tool_call_id":"c1","content":"one"}
        """#

    @Test(arguments: [TestTemplate.hermes, TestTemplate.gemma, nil])
    func `come in the order of their calls, since templates write no ids`(template: String?) throws
    {
        let messages = try messages(
            "/v1/chat/completions", Self.laterFirst, template: template)
        let text = messages.dropFirst(2).compactMap { $0["content"]?.string }.joined()
        let first = try #require(text.firstRange(of: "one"))
        let second = try #require(text.firstRange(of: "two"))
        #expect(first.lowerBound < second.lowerBound)
    }

    @Test(arguments: ["{{ message.tool_call_id }}", "{{ tool_call_id }}", "with length 9"])
    func `stay in the order of the client where a template writes ids`(part: String) throws {
        let messages = try messages(
            "/v1/chat/completions", Self.laterFirst, template: TestTemplate.hermes + part)
        #expect(messages.suffix(2).map { $0["content"]?.string } == ["two", "one"])
    }

    /// Ollama's clients may omit both IDs and names.
    @Test(arguments: ["", #""tool_name":"g","#]) func `without an id belong to the calls in turn`(
        name: String
    ) throws {
        let messages = try messages(
            "/api/chat",
            #"""
            {"role":"assistant","tool_calls":[\#(Self.call("f", nil)),\#(Self.call("g", nil))]},
            {"role":"tool",\#(name)"content":"one"},{"role":"tool","content":"two"}
            """#, template: TestTemplate.hermes)
        let isNamed = !name.isEmpty
        let results = Array(messages.suffix(2))
        #expect(results.map { $0["name"]?.string } == ["f", "g"])
        #expect(
            results.map { $0["content"]?.string } == (isNamed ? ["two", "one"] : ["one", "two"]))
        let ids = messages[1]["tool_calls"]?.array?.map { $0["id"] }
        #expect(ids == results.map { $0["tool_call_id"] })
        #expect(ids?.first != ids?.last)
    }

    @Test func `follow calls as Python has them, where a template leaves calls out`() throws {
        let messages = try messages(
            "/v1/chat/completions", Self.laterFirst, template: TestTemplate.liquid)
        #expect(messages[1]["content"]?.string == "[f(x=1), f(x=1)]")
        #expect(messages[2]["content"]?.string == "one")
    }
}
