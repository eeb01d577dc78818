import Platform
import Store
import Tensors
import TextGeneration
import Transformers
import Wire

/// A language model that runs on this computer's CPU, without opening a socket. Get one from
/// `ModelLibrary.load`. Several threads may use it at once.
public struct LanguageModel: Sendable {
    private let responder: LocalResponder
    private let pool: ThreadPool

    init(_ model: TextModel, store: ModelStore, threadCount: Int) throws {
        responder = try LocalResponder(model, store: store)
        pool = try ThreadPool(threadCount: threadCount)
    }

    public var name: String { responder.model.manifest.name }

    /// The maximum number of tokens in a prompt and its response together.
    public var contextLength: Int { responder.model.shape.contextLength }

    /// The token IDs that the model receives for a prompt, including those of its chat template.
    public func tokenize(_ prompt: Prompt) throws(BoredError) -> [Int] {
        let request = try GenerationOptions().request(for: prompt, model: name)
        return try BoredError.catching { try responder.promptIDs(of: request) }
    }

    /// Generates a response, blocking the calling thread until it is complete.
    ///
    /// - Parameter onText: receives the response in parts, as it is generated.
    @discardableResult
    public func generate(
        _ prompt: Prompt, options: GenerationOptions = GenerationOptions(),
        onText: @escaping (String) -> Void = { _ in }
    ) throws(BoredError) -> Response {
        let request = try options.request(for: prompt, model: name)
        return try BoredError.catching {
            Response(try responder.respond(to: request, pool: pool, onText: onText))
        }
    }
}
