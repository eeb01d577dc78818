public import Chats
import Platform
public import Primitives
public import Store
import Tensors
import Transformers

/// Responds to requests on the calling thread, without a node. A request must have one prompt, and
/// neither images nor a grammar.
public struct LocalResponder: Sendable {
    public let model: TextModel
    private let traits: ModelTraits
    private let layers: LocalModel

    public init(_ model: TextModel, store: ModelStore) throws {
        self.model = model
        traits = ModelTraits(model)
        layers = try LocalGeneration.load(model, store: store)
    }

    public func promptIDs(of request: AnswerRequest) throws(InvalidRequest) -> [Int] {
        let prepared = try request.prepared(for: traits)
        return try model.ids(of: prepared.prompts[0], tools: prepared.tools)
    }

    public func respond(
        to request: AnswerRequest, pool: some ParallelFor,
        onText: @escaping (String) -> Void = { _ in }
    ) throws -> Answer {
        let (ids, settings) = (try promptIDs(of: request), model.settings(for: request, traits))
        let kernels = Kernels(level: .detected)
        return try LocalGeneration.run(
            model, layers, promptIDs: ids, settings: settings,
            stops: model.stops(for: request, traits, promptIDs: ids),
            draftedBy: model.drafter(
                for: settings, promptCount: ids.count, kernels: kernels, pool: pool),
            kernels: kernels, pool: pool, onText: onText)
    }
}
