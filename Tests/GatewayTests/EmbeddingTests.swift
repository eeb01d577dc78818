import Chats
import Gateway
import JSON
import Testing

/// Tests OpenAI's embeddings endpoint.
@Suite struct EmbeddingTests {
    private func call(_ fields: String) -> TestCall { TestCall("/v1/embeddings", "{\(fields)}") }

    private func body(_ fields: String) throws -> JSONValue {
        guard case .embed(_, let reply) = try Gateway.action(for: call(fields).call) else {
            throw TestFailure(text: "no embeddings are asked for")
        }
        let vectors: [[Float]] = [[1, -0.5], [0.1]]
        let text = reply(Embeddings(model: "small", vectors: vectors, tokenCount: 3)).text
        return try JSONValue(parsing: Array(text.utf8))
    }

    /// The expected base64 comes from Python's `base64.b64encode(struct.pack("<2f", 1, -0.5))`.
    @Test func vectorsComeAsNumbersOrBase64() throws {
        let numbers = try body(#""input":["a","b"]"#)
        #expect(numbers.at("data.0.embedding")?.array?.map(\.number) == [1, -0.5])
        #expect(numbers.at("data.1.index")?.integer == 1)
        #expect(numbers.at("usage.total_tokens")?.integer == 3)
        let encoded = try body(#""input":"a","encoding_format":"base64""#)
        #expect(encoded.at("data.0.embedding")?.string == "AACAPwAAAL8=")
        #expect(encoded.at("data.1.embedding")?.string == "zczMPQ==")
    }

    @Test(arguments: ["[1,2]", "[[1,2],[3]]"])
    func tokenIDsAreRefusedWithTheSwitchToSet(_ input: String) throws {
        let error = try call(#""input":\#(input)"#).error()
        #expect(error.message.contains("check_embedding_ctx_length=False"))
        #expect(error.parameter == "input")
    }
}
