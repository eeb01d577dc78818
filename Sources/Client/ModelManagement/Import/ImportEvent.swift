public import Downloads
public import Store
public import Wire

/// What an import reports while it runs.
public enum ImportEvent: Sendable {
    /// What a download fetches.
    public enum Subject: Sendable { case model, adapter }

    case download(DownloadEvent, of: Subject)
    /// A download has ended, whether or not it succeeded.
    case downloadEnded(Subject)
    /// Whole files are about to be converted. A streamed model is converted during its download.
    case conversionBegan
    case conversion(ImportProgress)
    /// A conversion has ended, whether or not it succeeded.
    case conversionEnded
    /// Pieces of a model are being copied from the user's other computers.
    case copy(byteCount: Int, of: Int, model: String)
    case copyEnded
    case notice(ImportNotice)
}

/// Something that the user should know about an import or a plan, which goes on regardless.
public enum ImportNotice: Sendable {
    /// The model's vision encoder is left out.
    case visionUnusable(reason: String)
    /// The model's MTP layer is left out.
    case mtpLayerUnusable(reason: String)
    /// The stored model of this name is in the larger formats of older nodes, and stays so.
    case keepsOlderFormats
    /// The stored model of this name has no indexer for sparse attention, and stays so.
    case keepsShortContext
    /// The stored model of this name has no MTP layer, and stays so.
    case keepsNoMTPLayer
    /// The stored model's pieces are about to be hashed.
    indirect case verifying(ModelManifest)
    case damaged(pieceCount: Int, disk: String)
    /// Ollama's copy is about to be imported, without these parts of its Modelfile.
    case fromOllama(unusedParts: [String])
    /// The embedding and output head have this size, which is too much to copy from a peer.
    case tooLargeToCopy(byteCount: Int)
    indirect case doesNotFit(ModelPlan)
    /// The layers were spread to the nodes with these names.
    case spread(holders: [String])
    case readingHeaders(modelCount: Int)
    /// A sentence about the server from which headers are read, such as a rate limit.
    case server(String)
}
