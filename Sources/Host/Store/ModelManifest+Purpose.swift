import Transformers
public import Wire

extension ModelManifest {
    /// False for a model that only produces embeddings or reranks documents.
    public var generatesText: Bool { (try? ModelShape(decoding: shape))?.generatesText ?? true }
}

extension StoredModel {
    public var generatesText: Bool { manifest.generatesText }
}
