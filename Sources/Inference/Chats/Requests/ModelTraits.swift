import Primitives
import Transformers
public import Wire

/// The model metadata that is needed to list a model and prepare requests for it.
public struct ModelTraits: Hashable, Sendable {
    public var name: String
    /// The repository that the model came from, which also works as its name; empty if unknown.
    public var origin = ""
    /// Further spellings of `origin`, with a commit or a quantization.
    public var aliases: [String] = []
    /// The hash of the model's manifest, in hexadecimal. It identifies the model whatever it is
    /// named.
    public var digest: String
    /// The model's context length: the maximum number of tokens in the prompt and response
    /// together.
    public var contextLength: Int
    /// How much of the context fits in the KV caches of the model's nodes, if that is known.
    public var usableContextLength: Int?
    /// Whether the model only produces embeddings.
    public var isEncoder: Bool
    /// Whether the model only scores the relevance of documents to a query.
    public var isReranker = false
    /// Whether the model only drafts tokens for another one.
    public var isDraftHead = false
    /// Whether the model has a vision encoder, so that its prompts may contain images.
    public var acceptsImages = false
    /// Whether the model is known to have fill-in-the-middle tokens.
    public var acceptsSuffix = false
    /// Whether the model is only on the disks of other computers, so that a request has to load it.
    public var needsLoading = false
    /// Whether the model is in memory. One that this computer stores is usable without being so.
    public var isLoaded = true
    public var byteCount: Int
    /// The chat template's source. Nil if the model has none or it has not been loaded.
    public let chatTemplate: String?
    /// Whether an opened model has no chat template, not even the usual one of its family.
    public var lacksTemplate = false
    /// Whether none of an opened model's chat templates reads tool definitions.
    public var ignoresTools = false
    /// The capabilities and restrictions of the model's chat template, cached because detecting
    /// them is slow.
    private(set) var template: ChatTemplateTraits
    /// The sampling settings that the model's publisher recommends, used unless the client
    /// overrides them.
    public var advisedSampling = SamplingOverrides()

    public init(
        name: String, digest: String, contextLength: Int, isEncoder: Bool, byteCount: Int,
        chatTemplate: String?
    ) {
        self.name = name
        self.digest = digest
        self.contextLength = contextLength
        self.isEncoder = isEncoder
        self.byteCount = byteCount
        self.chatTemplate = chatTemplate
        template = ChatTemplateTraits(chatTemplate)
    }

    /// Finds out which chats the model's chat template can't render, so that requests are adapted.
    public mutating func probeTemplate(with render: @escaping ChatRenderer) {
        template.probe(render)
    }

    public var generatesText: Bool { !isEncoder && !isReranker && !isDraftHead }

    /// What a model is for, as model lists show it: `text`, `embedding`, `reranker` or `drafter`.
    public var kind: String {
        isDraftHead ? "drafter" : isReranker ? "reranker" : isEncoder ? "embedding" : "text"
    }

    /// Whether the chat template supports reasoning.
    public var thinks: Bool { template.thoughts != nil }
}

extension ModelTraits {
    public init(_ manifest: ModelManifest, chatTemplate: String?) {
        let shape = try? ModelShape(decoding: manifest.shape)
        self.init(
            name: manifest.name, digest: manifest.digest.description,
            contextLength: min(shape?.contextLength ?? 0, Limits.longCachePositionCount),
            isEncoder: shape.map { $0.isEncoder && !$0.isReranker } ?? false,
            byteCount: manifest.pieces.reduce(0) { $0 + Int(clamping: $1.byteCount) },
            chatTemplate: chatTemplate)
        isReranker = shape?.isReranker ?? false
        isDraftHead = shape?.isDraftHead ?? false
        acceptsImages = manifest.visionIndex != nil
    }
}

extension [ModelTraits] {
    /// The model that a word means: its name, the repository that it came from, or its digest.
    public func model(meantBy word: String) -> ModelTraits? {
        ModelName.find(
            word, among: self, by: \.name, origin: \.origin, aliases: \.aliases, digest: \.digest
        ).first
    }
}
