public import Downloads
public import MeshNode
public import MeshSession
public import Primitives

/// Why a model could not be found, imported, spread or loaded. Frontends word these. Errors of the
/// store and the file system are thrown as they are.
public enum ModelManagementError: Error {
    /// A signal arrived, or the caller canceled.
    case interrupted
    case ambiguousName(String, matchCount: Int)
    /// The base model of a merge is neither stored nor a file.
    case baseNotFound(String)
    /// A merge into a stored model has options that apply only to files.
    case optionsNeedFiles
    case mergeNeedsName
    case nameTaken(String)
    /// A remote model's headers show that this program can't run it.
    case unsupported(source: String, cause: any Error)
    case downloadFailed(DownloadError, source: String, isCanceled: Bool)
    /// An import failed after its download, whose files stay in `directory` for the next attempt.
    case importFailed(cause: any Error, directory: String)
    case adapterUnavailable(String, cause: any Error)
    case adapterMismatch(base: String, cause: any Error)

    case noResponse(BootstrapPeers)
    /// Peers respond, but none of them belongs to the user's circle.
    case noCircle
    case unknownModel(String, available: [String])
    /// No node confirmed that a model is pinned or released.
    case unconfirmed
    /// The circle can't load a model. `staysPinned` says whether its nodes keep trying.
    case loadFailed(RequestEnd, model: String, names: NodeNames)
    case unavailable(model: String, FleetModel.Obstacle)
    case notWoken(model: String, Sleepers)
    /// The pieces of another computer's model stopped arriving.
    case copyStalled(model: String)

    /// No other computer can take the pieces of a model that is to be spread.
    case noOtherComputer
    case layerRefused(Int, askedNodes: [String])
    /// A node no longer has the pieces that it took earlier in the import.
    case piecesLost(node: String)
    /// Nodes that took pieces did not confirm the finished model.
    case holdersSilent([String], model: Digest)
}
