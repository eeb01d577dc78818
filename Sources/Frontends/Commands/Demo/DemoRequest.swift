import Chats
import JSON
import Primitives
import Store
import TextGeneration
import Transformers

/// What the demos ask the built-in model, both on their mesh and in this process.
enum DemoRequest {
    static func make(_ text: String, seed: UInt64, tokenCount: Int) throws -> AnswerRequest {
        var request = AnswerRequest(
            model: EmbeddedModel.name, prompts: [.chat(Chat(messages: [.message("user", text)]))],
            sampling: try SamplingOverrides().settings(advised: .init(), biases: [], seed: seed))
        (request.maximumTokenCount, request.activations, request.kvCache) = (tokenCount, .f32, .f16)
        return request
    }

    static func responder(in store: ModelStore) throws -> LocalResponder {
        guard let stored = try store.model(named: EmbeddedModel.name) else {
            throw CommandError("The built-in model is missing from the demo's directory.")
        }
        return try LocalResponder(TextModel(stored.manifest, store: store), store: store)
    }
}
