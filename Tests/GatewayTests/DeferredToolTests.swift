import Chats
import Gateway
import JSON
import Testing

/// Tests that a tool which is loaded during a chat leaves the start of the prompt as it was.
@Suite struct DeferredToolTests {
    private static let search = #"{"type":"custom","name":"search"}"#
    private static let late =
        #"{"type":"custom","name":"late","description":"Rare.","defer_loading":true}"#
    private static let user = #"{"role":"user","content":"a"}"#
    private static let reference = #"""
        {"role":"assistant","content":[{"type":"tool_use","id":"c","name":"search"}]},
        {"role":"user","content":[{"type":"tool_result","tool_use_id":"c",
        "content":[{"type":"tool_reference","tool_name":"late"}]}]}
        """#
    private static let addition = #"{"type":"additional_tools","tools":[\#(late)]}"#

    private func prepared(
        _ path: String, tools: [String], _ items: [String], template: String = TestTemplate.hermes
    ) throws -> (listed: JSONValue, chat: Chat) {
        let (tools, items) = (tools.joined(separator: ","), items.joined(separator: ","))
        let body = #"{"model":"m","tools":[\#(tools)],"messages":[\#(items)],"input":[\#(items)]}"#
        let request = try TestCall(path, body).request().prepared(for: .test(template: template))
        guard case .chat(let chat) = request.prompts[0] else { throw TestFailure(text: "no chat") }
        return (request.tools, chat)
    }

    @Test(
        arguments: [
            ("/v1/messages", [late, search], reference),
            (
                "/v1/responses", [search],
                #"{"role":"assistant","content":"b"},\#(user),\#(addition)"#
            ),
        ], [TestTemplate.hermes, "{% for m in messages %}{{ m.content }}{% endfor %}"])
    func `a loaded tool is described once, after the history, and can be called`(
        request: (String, [String], String), template: String
    ) throws {
        let (path, tools, loading) = request
        let after = try prepared(
            path, tools: tools, [Self.user, loading, loading], template: template)
        for known in [[Self.search], tools] {
            let before = try prepared(path, tools: known, [Self.user], template: template)
            #expect(after.listed == before.listed)
            #expect(after.chat.messages.starts(with: before.chat.messages))
        }
        #expect(JSONValue.array(after.chat.messages).text.ranges(of: "Rare.").count == 1)
        #expect(after.chat.tools.contains { $0.name == "late" })
    }

    @Test(arguments: [
        ("/v1/messages", [late], [user]), ("/v1/responses", [search], [addition, user]),
        ("/v1/responses", [], [user, #"{"role":"assistant","content":"b"}"#, addition]),
    ])
    func `a tool is listed if it is the only one or precedes every response`(
        path: String, tools: [String], items: [String]
    ) throws {
        #expect(try prepared(path, tools: tools, items).listed.text.contains("Rare."))
    }
}
