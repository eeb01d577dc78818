import Chats
import Gateway
import JSON
import Testing

@Suite struct UncalledOutputTests {
    @Test func `a named tool output without a call reaches the model`() throws {
        let body = """
            {"model":"m","input":[{"role":"user","content":"Hi"},{"type":"function_call_output",
            "name":"goal_objective","namespace":"agent","output":"Write a file."}]}
            """
        guard case .chat(let chat) = try TestCall("/v1/responses", body).request().prompts[0]
        else { throw TestFailure(text: "no chat") }
        let text = try #require(chat.messages.last?["content"]?.string)
        #expect(text.contains("goal_objective") && text.hasSuffix("Write a file."))
    }
}
