public import Platform
public import Primitives
public import Store
public import Tensors
public import Transformers
import Wire

/// Generates a response with a plain loop over the forward pass, without a node or batching. It is
/// the reference that every other way of running a model must match bit for bit.
public enum LocalGeneration {
    /// Loads the layers of a stored model. Throws if a piece is missing or damaged.
    public static func load(_ model: TextModel, store: ModelStore) throws(DataError) -> LocalModel {
        var pieces: [WeightBytes] = []
        for entry in model.manifest.layerPieces {
            pieces.append(try store.readPiece(entry))
        }
        do { return try LocalModel(model.ends, layerPieces: pieces) } catch {
            throw DataError(
                "Cannot use the model \(model.manifest.name): \(ModelStore.sentence(of: error))."
            )
        }
    }

    /// Generates a complete response in this process, streaming its text to a callback.
    ///
    /// - Parameters:
    ///   - stops: replaces the plain search for stop strings, once those have been validated.
    ///   - drafter: drafts tokens for speculative decoding; nil for none.
    public static func run(
        _ model: TextModel, _ local: LocalModel, promptIDs: [Int], settings: GenerationSettings,
        stops: @autoclosure () -> (any TextStops)? = nil,
        draftedBy drafter: (any Drafter)? = PromptLookup(), kernels: Kernels,
        pool: some ParallelFor,
        onText: @escaping (String) -> Void
    ) throws(GenerationError) -> Answer {
        var generation = try Generation(
            promptIDs: promptIDs, settings: settings, vocabularySize: model.shape.vocabularySize,
            contextLength: model.shape.contextLength,
            originalContextLength: model.shape.rotation.originalContextLength, shape: model.shape)
        var writer = AnswerText(
            model, promptIDs: promptIDs, settings: settings, onText: onText)
        if let stops = stops() { writer.stops = stops }
        var answer = Answer(
            promptIDs: promptIDs, seed: settings.sampling.seed, model: model.manifest)
        var run = LocalRun(
            local, kernels: kernels, positionCount: generation.cachePositionCount,
            rowCountMaximum: max(settings.prefillRowCount, 1 + settings.draftCountMaximum),
            precision: settings.precision)
        let start = SystemClock.now()
        var first: Instant?
        let drafting = drafter.map { Drafting($0, now: SystemClock.now) }
        run.run(&generation, drafting: drafting, pool: pool) { id in
            first = first ?? SystemClock.now()
            return writer.append(id)
        }
        if let failure = generation.failure { throw failure }
        writer.finish()
        let end = SystemClock.now()
        answer.take(generation, writer)
        answer.stats.firstTokenMicroseconds = (first ?? end).since(start).microseconds
        answer.stats.decodeMicroseconds = end.since(first ?? end).microseconds
        answer.stats.decodedTokenCount = max(0, generation.answerIDs.count - 1)
        return answer
    }
}
