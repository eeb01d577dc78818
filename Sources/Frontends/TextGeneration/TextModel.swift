public import JSON
public import Platform
public import Store
public import Templates
public import Tensors
public import Tokenizers
public import Transformers
public import Wire

/// What a client needs of a model: its ends (embedding and output head), its tokenizer and its chat
/// template.
public struct TextModel: Sendable {
    public let manifest: ModelManifest
    public let ends: EmbeddingAndHead
    /// Drafts tokens. Nil if the model has none, or the store has not got it.
    public let mtpLayer: MTPLayer?
    public let tokenizer: Tokenizer
    /// Nil if the model has none and its special tokens are of no known family: prompts are then
    /// continued as plain text.
    public let template: ChatTemplate?
    /// How the model's makers advise to choose tokens: for requests that don't say it.
    public let advisedSampling: SamplingDefaults

    public var shape: ModelShape { ends.shape }

    /// Reads the ends of a stored model. Throws if they are missing or don't fit the manifest.
    public init(_ manifest: ModelManifest, store: ModelStore) throws(DataError) {
        let bytes = try store.readPiece(manifest.pieces[0])
        do {
            let shape = try ModelShape(decoding: manifest.shape)
            ends = try EmbeddingAndHead(bytes, shape: shape)
            let model = try TokenizerModel(decoding: ends.tokenizerBytes)
            tokenizer = try Tokenizer(model)
            template = ChatTemplate(model)
        } catch {
            throw DataError(
                "The model \(manifest.name) can't be used: \(ModelStore.sentence(of: error)).")
        }
        self.manifest = manifest
        advisedSampling = store.advisedSampling(of: manifest.digest)
        // A damaged one is fetched again; answers don't wait for it.
        let piece = manifest.mtpIndex.map { manifest.pieces[$0] }
        let weights = piece.flatMap { store.isComplete($0) ? try? store.readPiece($0) : nil }
        mtpLayer = weights.flatMap { [ends] in try? MTPLayer($0, ends: ends) }
    }

    /// What drafts tokens best for an answer: the MTP layer, or else what the text repeats.
    public func drafter(
        for settings: GenerationSettings, promptCount: Int, kernels: Kernels,
        pool: some ParallelFor
    ) -> any Drafter {
        guard let mtpLayer else { return PromptLookup() }
        return MTPDrafter(
            mtpLayer, sampling: settings.sampling, promptCount: promptCount, kernels: kernels,
            pool: pool)
    }

    /// The tokenizer of a stored model, which may be an encoder.
    public static func tokenizerModel(
        of manifest: ModelManifest, store: ModelStore
    ) throws(DataError) -> TokenizerModel {
        let bytes = try store.readPiece(manifest.pieces[0])
        do {
            return try TokenizerModel(
                endsPiece: bytes, shape: try ModelShape(decoding: manifest.shape))
        } catch {
            throw DataError(
                "The model \(manifest.name) can't be used: \(ModelStore.sentence(of: error)).")
        }
    }

    /// The token ids of a prompt: a chat of one message, or, if it `isRaw` or there is no template,
    /// the begin token and the text itself. Throws if the template refuses it.
    public func promptIDs(for text: String, isRaw: Bool) throws(TemplateError) -> [Int] {
        guard template != nil, !isRaw else {
            return try encode(text, addSpecial: true, parseSpecial: false)
        }
        return try promptIDs(forChat: [ChatMessage(role: "user", content: text).json])
    }

    /// The token ids of a chat, up to where the answer begins. Without a template the messages'
    /// texts are joined.
    public func promptIDs(
        forChat messages: [JSONValue], tools: JSONValue = .null, documents: JSONValue = .null,
        others: JSONObject = JSONObject()
    ) throws(TemplateError) -> [Int] {
        guard let template else {
            var texts: [String] = []
            for message in messages where message["content"] != .null {
                guard let text = message["content"]?.string else {
                    throw .failed("a model without a chat form takes messages of text alone")
                }
                texts.append(text)
            }
            return try encode(
                texts.joined(separator: "\n"), addSpecial: true, parseSpecial: false)
        }
        let mark = Self.mark(for: messages)
        let text = try template.render(
            messages.map { $0.replacingStrings { tokenizer.separated($0, by: mark) } },
            tools: tools, documents: documents, others: others,
            secondsSince1970: Int(SystemClock.wallSeconds()))
        return try encode(text, addSpecial: false, parseSpecial: true, without: mark)
    }

    private func encode(
        _ text: String, addSpecial: Bool, parseSpecial: Bool, without mark: Unicode.Scalar? = nil
    ) throws(TemplateError) -> [Int] {
        do throws(TokenizerError) {
            return try tokenizer.encodeWhole(
                text, addSpecial: addSpecial, parseSpecial: parseSpecial, without: mark)
        } catch {
            throw .unreadable("\(error)")
        }
    }

    /// A code point that stands for no character and that the messages don't have.
    private static func mark(for messages: [JSONValue]) -> Unicode.Scalar {
        let candidates = (0xFDD0...0xFDEF).compactMap { Unicode.Scalar(UInt32($0)) }
        return candidates.first { candidate in
            !messages.contains { $0.contains(candidate) }
        } ?? candidates[0]
    }

    /// Whether both models have the same vocabulary, so that one can draft for the other.
    public func hasVocabulary(of other: TextModel) -> Bool {
        tokenizer.model.kind == other.tokenizer.model.kind
            && tokenizer.model.tokens == other.tokenizer.model.tokens
    }

    /// Ids that end an answer.
    public var stopIDs: [Int] { tokenizer.model.eosIDs }
}

extension JSONValue {
    /// The same value with each string replaced; names of members stay.
    fileprivate func replacingStrings(_ replacement: (String) -> String) -> JSONValue {
        switch self {
        case .string(let text): return .string(replacement(text))
        case .array(let all): return .array(all.map { $0.replacingStrings(replacement) })
        case .object(let object):
            var replaced = JSONObject()
            for (key, value) in zip(object.keys, object.values) {
                replaced.add(value.replacingStrings(replacement), for: key)
            }
            return .object(replaced)
        default: return self
        }
    }

    fileprivate func contains(_ scalar: Unicode.Scalar) -> Bool {
        switch self {
        case .string(let text): text.unicodeScalars.contains(scalar)
        case .array(let all): all.contains { $0.contains(scalar) }
        case .object(let object): object.values.contains { $0.contains(scalar) }
        default: false
        }
    }
}
