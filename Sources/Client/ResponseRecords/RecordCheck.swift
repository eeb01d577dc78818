import Chats
import Grammars
import ImageDecoding
import Images
import JSON
public import Platform
import Primitives
public import Store
public import Tensors
import TextGeneration
import Tokenizers
import Transformers
import Vision
public import Wire

/// Checks that a model generates the tokens of records. All of a record's tokens are known, so they
/// go through the model in large steps, like a prompt, and only the sampling is done one by one.
public final class RecordCheck {
    /// The first thing in which a record differs from what its model does.
    public struct Fault: Sendable {
        public let clause: String
        /// The place of the token that differs, from 0, if it is one.
        public var place: Int?
    }

    private static let stepRowCount = 64

    public let manifest: ModelManifest
    private let store: ModelStore
    private let text: TextModel
    private let model: LocalModel
    private let kernels: Kernels
    private let pool: ThreadPool
    private var compiler: ConstraintCompiler?
    private var encoder: VisionEncoder?

    /// Loads a model that the store has whole.
    public init(_ manifest: ModelManifest, in store: ModelStore, kernels: Kernels, pool: ThreadPool)
        throws
    {
        (self.manifest, self.store, self.kernels, self.pool) = (manifest, store, kernels, pool)
        text = try TextModel(manifest, store: store)
        model = try LocalGeneration.load(text, store: store)
    }

    /// The text of a record's tokens, without those that only mark something.
    func plainText(of record: ResponseRecord) -> String {
        text.tokenizer.spelling(of: record.ids, skipSpecial: true)
    }

    /// Nil if the record is right. Throws if this computer can't tell.
    public func fault(in record: ResponseRecord) throws -> Fault? {
        guard record.forcedPlaces.count <= Limits.forcedTokenCount else {
            return Fault(clause: "more than \(Limits.forcedTokenCount) of its tokens are forced")
        }
        var generation: Generation
        do {
            generation = try Generation(
                promptIDs: record.promptIDs, settings: try settings(of: record),
                vocabularySize: model.shape.vocabularySize,
                contextLength: model.shape.contextLength,
                originalContextLength: model.shape.rotation.originalContextLength,
                firstCachePositionCount: record.promptIDs.count + record.ids.count + 1,
                shape: model.shape)
        } catch let error as GenerationError {
            return Fault(clause: "its input does not suit the model (\(error))")
        }
        if let fault = try follow(record, &generation) { return fault }
        guard text.tokenizer.spelling(of: record.promptIDs).utf8.elementsEqual(record.prompt.utf8),
            text.tokenizer.spelling(of: record.ids).utf8.elementsEqual(record.text.utf8)
        else { return Fault(clause: "its 'prompt' or 'text' is not the text of its tokens") }
        let isFinished =
            switch record.finish {
            case .stop: generation.finishReason == .stop
            case .length: record.ids.count == record.tokenLimit
            case .stopString:
                record.stopStrings.contains {
                    record.text.contains($0) || plainText(of: record).contains($0)
                }
            case .cut: true
            }
        return isFinished ? nil : Fault(clause: "it does not end as its 'finish' says")
    }

    // MARK: the pass

    /// Runs a generation for as long as it yields the record's tokens.
    private func follow(_ record: ResponseRecord, _ generation: inout Generation) throws -> Fault? {
        let (ids, width) = (record.ids, model.shape.vocabularySize)
        let forced = Set(record.forcedPlaces)
        var run = newRun(for: generation)
        var scratch = HeadScratch(shape: model.shape, rowCountMaximum: Self.stepRowCount)
        // The rows of `scratch` with the logits of the next tokens.
        var ready = 0..<0
        while generation.answerIDs.count < ids.count || record.finish == .stop {
            if generation.cachePositionCount > run.forward.positionCountMaximum {
                run = newRun(for: generation)
                ready = 0..<0
                generation.rewind()
            }
            guard let rows = generation.nextRows() else { break }
            let place = generation.answerIDs.count
            if ready.isEmpty {
                let room = min(
                    Self.stepRowCount - 1, generation.cachePositionCount - generation.ids.count)
                let ahead = ids[place...].prefix(rows.yieldsToken ? max(0, room) : 0).prefix {
                    $0 < width
                }
                ready = 0..<(rows.yieldsToken ? 1 + ahead.count : 0)
                run.append(
                    generation.ids(of: rows) + ahead, images: generation.images,
                    outputRowCount: ready.count, pool: pool)
                if rows.yieldsToken { computeLogits(of: run.hiddenRows(ready.count), &scratch) }
            }
            guard let row = ready.popFirst() else {
                generation.accept(rows)
                continue
            }
            scratch.logits.withSpan { logits in
                generation.accept(
                    rows, logits: logits.extracting(row * width..<(row + 1) * width), at: .origin,
                    forced: { forced.contains(place) && place < ids.count ? ids[place] : nil }
                ) { _ in true }
            }
            if let failure = generation.failure { throw failure }
            guard generation.answerIDs.dropFirst(place).first == ids.dropFirst(place).first else {
                break
            }
        }
        return difference(ids, Array(generation.answerIDs))
    }

    private func newRun(for generation: Generation) -> LocalRun {
        LocalRun(
            model, kernels: kernels, positionCount: generation.cachePositionCount,
            rowCountMaximum: 2 * Self.stepRowCount, precision: generation.settings.precision)
    }

    private func computeLogits(of rows: [Float], _ scratch: inout HeadScratch) {
        model.ends.computeLogits(of: rows.span, scratch: &scratch, kernels: kernels, pool: pool)
    }

    private func difference(_ recorded: [Int], _ generated: [Int]) -> Fault? {
        let place = zip(recorded, generated).prefix { $0 == $1 }.count
        guard place < max(recorded.count, generated.count) else { return nil }
        func words(_ ids: [Int]) -> String {
            guard place < ids.count else { return "the end" }
            return JSONText.quoted(text.tokenizer.spelling(of: [ids[place]])) + " (\(ids[place]))"
        }
        return Fault(
            clause: "token \(place + 1) is \(words(recorded)), but the model generates "
                + words(generated), place: place)
    }

    // MARK: the input

    private func settings(of record: ResponseRecord) throws -> GenerationSettings {
        var settings = GenerationSettings(
            sampling: record.sampling, maximumTokenCount: record.tokenLimit,
            stopIDs: record.stopIDs,
            stopStrings: record.stopStrings, prefillRowCount: Self.stepRowCount)
        (settings.precision, settings.images) = (record.precision, try images(of: record))
        settings.tokenizer = text.tokenizer
        guard !record.grammar.isEmpty else { return settings }
        var compiler = try compiler ?? ConstraintCompiler(try model.ends.makeVocabulary())
        compiler.effortLimit = .max
        let encoded = Constraints.encode(stopStrings: [], encodedGrammar: record.grammar)
        guard let constraints = try? compiler.compile(encoded) else {
            throw GenerationError.invalidSetting("grammar")
        }
        (settings.grammar, self.compiler) = (constraints.matcher, compiler)
        return settings
    }

    private func images(of record: ResponseRecord) throws -> [PromptImage] {
        guard !record.images.isEmpty else { return [] }
        guard let index = manifest.visionIndex else {
            throw GenerationError.invalidImage("the model takes none")
        }
        let encoder = try encoder ?? VisionEncoder(try store.readPiece(manifest.pieces[index]))
        self.encoder = encoder
        let marks = text.tokenizer.encode(encoder.imageToken, addSpecial: false, parseSpecial: true)
        var places = record.promptIDs.indices.filter { record.promptIDs[$0] == marks.first }[...]
        return try record.images.map { image in
            guard let file = try? ImageFile(image.file) else {
                throw GenerationError.invalidImage("its file is damaged")
            }
            let plan = encoder.plan(for: file.size, tokenLimit: image.tokenLimit)
            guard plan.tokenCount <= places.count else {
                throw GenerationError.invalidImage("the prompt has too few image tokens")
            }
            let tiles = encoder.tiles(of: try decode(file), plan).compactMap {
                encoder.encode($0, kernels: kernels, pool: pool)
            }
            defer { places = places.dropFirst(plan.tokenCount) }
            return PromptImage(
                positions: Array(places.prefix(plan.tokenCount)),
                embedding: encoder.embedding(plan, tiles: tiles))
        }
    }

    private func decode(_ file: ImageFile) throws -> Bitmap {
        do { return try ImageDecoder.decode(file) } catch  where !error.isOfThisComputer {
            throw GenerationError.invalidImage("its file is damaged")
        }
    }
}
