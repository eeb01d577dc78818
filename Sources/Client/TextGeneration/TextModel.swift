public import JSON
public import Platform
public import Primitives
public import Store
public import Templates
public import Tensors
public import Tokenizers
public import Transformers
public import Wire

/// The parts of a model that a client needs: its embedding and output head, tokenizer and chat
/// template.
public final class TextModel: Sendable {
    public let manifest: ModelManifest
    public let ends: EmbeddingAndHead
    /// The model's multi-token prediction (MTP) layer for speculative decoding; nil if it has none
    /// or the layer is not in the store.
    public let mtpLayer: MTPLayer?
    public let tokenizer: Tokenizer
    let infillTokens: InfillTokens?
    /// The chat template; nil if the model has none and its special tokens match no known family.
    /// Prompts are then completed as plain text.
    public let template: ChatTemplate?
    /// The source that has replaced the model's own chat templates, if any.
    public let replacedTemplate: String?
    /// Whether the chat template renders a message's text only if it comes as typed content parts.
    private let needsTypedParts: Bool
    /// The model's recommended sampling settings, used where a request specifies none.
    public let advisedSampling: SamplingDefaults
    /// The Unix time for chat templates that include the date.
    private let clock: @Sendable () -> Int

    public var shape: ModelShape { ends.shape }

    /// Loads a stored model's embedding and output head. Throws if they are missing or do not match
    /// the manifest.
    ///
    /// - Parameter chatTemplate: Jinja source that replaces the model's own chat templates.
    public init(
        _ manifest: ModelManifest, store: ModelStore, chatTemplate: String? = nil,
        clock: (@Sendable () -> Int)? = nil
    ) throws(DataError) {
        self.clock = clock ?? { Int(SystemClock.wallSeconds()) }
        let bytes = try store.readPiece(manifest.pieces[0])
        do {
            let shape = try ModelShape(decoding: manifest.shape)
            ends = try EmbeddingAndHead(bytes, shape: shape)
            var model = try TokenizerModel(decoding: ends.tokenizerBytes)
            if let chatTemplate { (model.chatTemplate, model.toolTemplate) = (chatTemplate, nil) }
            tokenizer = try Tokenizer(model)
            template = ChatTemplate(model, hasLayerInputs: shape.layerInputSize > 0)
            infillTokens = InfillTokens(model)
            needsTypedParts =
                model.chatTemplate?.contains("image") == true && template?.needsTypedParts == true
        } catch {
            throw DataError(
                "Cannot use the model \(manifest.name): \(ModelStore.sentence(of: error)).")
        }
        (self.manifest, replacedTemplate) = (manifest, chatTemplate)
        advisedSampling = store.advisedSampling(of: manifest.digest)
        // A corrupt MTP layer is fetched again, but responses do not wait for it.
        let piece = manifest.mtpIndex.map { manifest.pieces[$0] }
        let weights = piece.flatMap { store.isComplete($0) ? try? store.readPiece($0) : nil }
        mtpLayer = weights.flatMap { [ends] in try? MTPLayer($0, ends: ends) }
    }

    /// The best drafter for speculative decoding: the MTP layer if present, or else prompt lookup.
    public func drafter(
        for settings: GenerationSettings, promptCount: Int, kernels: Kernels,
        pool: some ParallelFor
    ) -> any Drafter {
        guard let mtpLayer else { return PromptLookup() }
        return MTPDrafter(
            mtpLayer, sampling: settings.sampling, promptCount: promptCount, kernels: kernels,
            pool: pool)
    }

    /// Reads the tokenizer data of a stored model, which may be an embedding model.
    public static func tokenizerModel(
        of manifest: ModelManifest, store: ModelStore
    ) throws(DataError) -> TokenizerModel {
        let bytes = try store.readPiece(manifest.pieces[0])
        do {
            return try TokenizerModel(
                endsPiece: bytes, shape: try ModelShape(decoding: manifest.shape))
        } catch {
            throw DataError(
                "Cannot use the model \(manifest.name): \(ModelStore.sentence(of: error)).")
        }
    }

    /// Tokenizes a prompt as a one-message chat or, if `isRaw` or there is no template, as the BOS
    /// token and the plain text. Throws if the template rejects it.
    public func promptIDs(for text: String, isRaw: Bool) throws(TemplateError) -> [Int] {
        guard template != nil, !isRaw else {
            return try encode(text, addSpecial: true, parseSpecial: false)
        }
        return try promptIDs(forChat: [ChatMessage(role: "user", content: text).json])
    }

    /// Tokenizes a chat up to the start of the assistant's response. Without a template, the
    /// messages' texts are joined.
    public func promptIDs(
        forChat messages: [JSONValue], tools: JSONValue = .null, documents: JSONValue = .null,
        others: JSONObject = JSONObject()
    ) throws(TemplateError) -> [Int] {
        guard template != nil else {
            let text = try render(messages, tools: tools, documents: documents, others: others)
            return try encode(text, addSpecial: true, parseSpecial: false)
        }
        let mark = Self.mark(for: messages)
        let text = try render(
            messages.map { $0.replacingStrings { tokenizer.separated($0, by: mark) } },
            tools: tools, documents: documents, others: others)
        return try encode(text, addSpecial: false, parseSpecial: true, without: mark)
    }

    /// Applies the chat template to a chat. Without a template, the messages' texts are joined.
    func render(
        _ messages: [JSONValue], tools: JSONValue, documents: JSONValue, others: JSONObject
    ) throws(TemplateError) -> String {
        guard let template else {
            var texts: [String] = []
            for message in messages where message["content"] != .null {
                guard let text = message["content"]?.string else {
                    throw .failed("a model without a chat template accepts only text messages")
                }
                texts.append(text)
            }
            return texts.joined(separator: "\n")
        }
        return try template.render(
            needsTypedParts ? messages.map(\.withTypedParts) : messages, tools: tools,
            documents: documents,
            addsGenerationPrompt: others["add_generation_prompt"]?.bool ?? true, others: others,
            secondsSince1970: clock())
    }

    func encode(
        _ text: String, addSpecial: Bool, parseSpecial: Bool, without mark: Unicode.Scalar? = nil
    ) throws(TemplateError) -> [Int] {
        do throws(TokenizerError) {
            return try tokenizer.encodeWhole(
                text, addSpecial: addSpecial, parseSpecial: parseSpecial, without: mark)
        } catch {
            throw .unreadable("\(error)")
        }
    }

    /// Picks a Unicode noncharacter that occurs in none of a chat's messages. It is inserted into
    /// text that looks like a control token, so that the tokenizer treats that as plain text.
    static func mark(for messages: [JSONValue]) -> Unicode.Scalar {
        let candidates = (0xFDD0...0xFDEF).compactMap { Unicode.Scalar(UInt32($0)) }
        return candidates.first { candidate in
            !messages.contains { $0.contains(candidate) }
        } ?? candidates[0]
    }

    /// The last tokens of a prompt as text, including control tokens: enough to contain the
    /// delimiter with which some chat templates open the reasoning block.
    public func end(ofPrompt ids: [Int]) -> String {
        tokenizer.decode(ids.suffix(16), skipSpecial: false)
    }

    /// Whether two models have the same vocabulary, so that one can draft tokens for the other in
    /// speculative decoding. One may have a few more tokens at its end, or other special tokens.
    public func hasVocabulary(of other: TextModel) -> Bool {
        let (own, theirs) = (tokenizer.model, other.tokenizer.model)
        return own.kind == theirs.kind
            && ModelShape.isNearlyAll(
                zip(own.tokens, theirs.tokens).count { $0 == $1 },
                of: max(own.tokens.count, theirs.tokens.count))
    }

    /// The end-of-sequence token IDs.
    public var stopIDs: [Int] { tokenizer.model.eosIDs }
}

extension JSONValue {
    /// A copy of a JSON value with every nested string transformed, and optionally its keys.
    func replacingStrings(includingKeys: Bool = false, _ replacement: (String) -> String)
        -> JSONValue
    {
        func replaced(_ value: JSONValue) -> JSONValue {
            value.replacingStrings(includingKeys: includingKeys, replacement)
        }
        switch self {
        case .string(let text): return .string(replacement(text))
        case .array(let all): return .array(all.map(replaced))
        case .object(let object):
            var result = JSONObject()
            for (key, value) in zip(object.keys, object.values) {
                result.add(replaced(value), for: includingKeys ? replacement(key) : key)
            }
            return .object(result)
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
