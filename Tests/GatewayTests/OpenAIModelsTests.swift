import Chats
import Gateway
import JSON
import Testing

/// Tests OpenAI's model endpoints and error format.
@Suite struct OpenAIModelsTests {
    private func reply(_ path: String) throws -> JSONValue {
        let call = TestCall(path, method: "GET").call
        guard case .models(_, let reply) = try Gateway.action(for: call) else {
            throw TestFailure(text: "no models are asked for")
        }
        let body = try reply([.test(), .test(name: "owner/large")]).text
        return try JSONValue(parsing: Array(body.utf8))
    }

    @Test func modelsTellTheirContextUnderEachNameThatClientsRead() throws {
        let list = try reply("/v1/models")
        #expect(list.at("data")?.array?.count == 2)
        for name in ["max_model_len", "context_length", "meta.n_ctx"] {
            #expect(list.at("data.0.\(name)")?.integer == 4_096)
        }
    }

    @Test func `Anthropic's clients find a name to show, a date and the page's ends`() throws {
        let list = try reply("/v1/models")
        #expect(list.at("data.0.display_name")?.string == "small")
        #expect(list.at("data.0.type")?.string == "model")
        #expect(list.at("data.0.created_at")?.string == "2023-11-14T22:13:20Z")
        #expect(list["has_more"] == .bool(false) && list["last_id"]?.string == "owner/large")
    }

    @Test func `of two models with one name each has an id`() throws {
        let call = TestCall("/v1/models", method: "GET").call
        guard case .models(_, let reply) = try Gateway.action(for: call) else {
            Issue.record("the call does not list models")
            return
        }
        var other = ModelTraits.test()
        other.digest = "fedcba9876543210"
        let body = try JSONValue(parsing: reply([.test(), other]).body)
        #expect(body["data"]?.array?.map { $0["id"] } == [.string("small"), .string(other.digest)])
    }

    @Test func aModelIsFoundByItsNameAlsoWithSlashes() throws {
        #expect(try reply("/v1/models/owner/large").at("id")?.string == "owner/large")
        #expect(try reply("/models/small").at("object")?.string == "model")
        let error = #expect(throws: GatewayError.self) { try reply("/v1/models/other") }
        #expect(error?.code == "model_not_found")
        #expect(error?.kind.status == 404)
        #expect(error?.message.contains("small, owner/large") == true)
    }

    /// LiteLLM and others look for these words.
    @Test func anOverlongPromptIsKnownByItsWords() {
        let error = GatewayError(.contextLengthExceeded(tokenCount: 5_000, limit: 4_096))
        #expect(error.message.hasPrefix("This model's maximum context length is 4096 tokens"))
        #expect(error.code == "context_length_exceeded")
        let body = Gateway.reply(to: "/v1/chat/completions", error).text
        #expect(body.contains(#""type":"invalid_request_error","param":"messages""#))
    }
}
