import Transformers
public import Wire

extension ModelManifest {
    /// False for a model that only produces embeddings, reranks documents or drafts tokens.
    public var generatesText: Bool { (try? ModelShape(decoding: shape))?.generatesText ?? true }
    public var isDraftHead: Bool { (try? ModelShape(decoding: shape))?.isDraftHead ?? false }
}

extension StoredModel {
    public var generatesText: Bool { manifest.generatesText }
}
