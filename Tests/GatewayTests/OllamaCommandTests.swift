import Chats
import Gateway
import Testing

/// Tests the requests of Ollama's own command, which fills only one of `model` and `name`.
@Suite struct OllamaCommandTests {
    @Test(arguments: [#"{"model":"","name":"m:latest"}"#, #"{"model":"m","name":""}"#])
    func `an empty field does not hide the model's name`(body: String) throws {
        for path in ["/api/show", "/api/pull"] {
            guard case .models(_, let reply) = try Gateway.action(for: TestCall(path, body).call)
            else {
                throw TestFailure(text: "no lookup")
            }
            #expect(try reply([.test(name: "m")]).status == 200)
        }
        let deletion = try ModelAction(.ollamaDelete, body: Array(body.utf8)) { !$0.isEmpty }
        #expect(deletion == .delete(model: "m"))
    }
}
