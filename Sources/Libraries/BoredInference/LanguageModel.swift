import Platform
import Store
import Tensors
import TextGeneration
import Transformers
import Wire

/// A language model that runs on this computer's CPU, without opening a socket. Get one from
/// `ModelLibrary.load`. Several threads may use it at once.
public struct LanguageModel: Sendable {
    private let model: TextModel
    private let layers: LocalModel
    private let pool: ThreadPool

    init(_ model: TextModel, store: ModelStore, threadCount: Int) throws {
        self.model = model
        layers = try LocalGeneration.load(model, store: store)
        pool = try ThreadPool(threadCount: threadCount)
    }

    public var name: String { model.manifest.name }

    /// The maximum number of tokens in a prompt and its response together.
    public var contextLength: Int { model.shape.contextLength }

    /// The token IDs that the model receives for a prompt, including those of its chat template.
    public func tokenize(_ prompt: Prompt) throws(BoredError) -> [Int] {
        try prompt.tokenIDs(for: model)
    }

    /// Generates a response, blocking the calling thread until it is complete.
    ///
    /// - Parameter onText: receives the response in parts, as it is generated.
    @discardableResult
    public func generate(
        _ prompt: Prompt, options: GenerationOptions = GenerationOptions(),
        onText: @escaping (String) -> Void = { _ in }
    ) throws(BoredError) -> Response {
        let (ids, settings) = (try tokenize(prompt), try options.settings(for: model))
        let kernels = Kernels(level: .detected)
        let drafter = model.drafter(
            for: settings, promptCount: ids.count, kernels: kernels, pool: pool)
        let answer = try BoredError.catching {
            try LocalGeneration.run(
                model, layers, promptIDs: ids, settings: settings, draftedBy: drafter,
                kernels: kernels, pool: pool, onText: onText)
        }
        return Response(answer)
    }
}
