import Circle
import MeshSession
import Primitives
import Runtime
import Store
import TaskRunning
import Tasks
import Trust
import Workloads

/// The model and the workers of `bored embed --output` and `bored rerank`. It contacts the mesh
/// only for a large job whose inputs may leave this computer.
final class SequenceClient {
    /// The options that say where embedding and reranking commands run, as for `bored prompt`.
    static let options: [OptionSpecification] = ServiceOptions.all.compactMap { option in
        var option = option
        switch option.name {
        case .model, .activations, .kvCache, .as, .draft, .draftLimit, .cache: return nil
        case .alone, .private: option.help = "keep the texts on this computer"
        case .privateLayers: option.help = "the same as --private, whatever N is"
        case .wait: option.help = "how long a task waits for a node"
        default: break
        }
        return option
    }

    let model: OpenedSequenceModel
    private let settings: Settings
    private let pools: TaskPools

    /// Loads the embedding model or reranker that a command's first operand names. A path is
    /// imported into the store first.
    init(_ settings: Settings, for purpose: SequenceModel.Purpose) throws {
        self.settings = settings
        try settings.copyFromFleet(settings.operands[0]) { $0.kind != .chat }
        let local = try ServiceOptions.session(settings)
        pools = TaskPools(local)
        let name = try local.store.nameOfModel(settings.operands[0], keys: local.storeKeys)
        model = try SequenceCatalog(local).model(named: name, for: purpose)
    }

    /// Leaves the mesh, if an embedding or reranking command has joined it. Its task pools must be
    /// closed first.
    func leave() { pools.leave() }

    func convictions() throws -> Convictions {
        try settings.convictions(besides: pools.convictions)
    }

    /// Opens a task pool for an embedding or reranking command.
    ///
    /// - Parameter isLarge: whether the job is worth spreading over the mesh.
    func openPool(isLarge: Bool) throws -> any TaskPool {
        let isPeersOnly = try settings.isPeersOnly(pools)
        if isLarge || isPeersOnly {
            try pools.joinIfAllowed {
                var session = try ServiceOptions.session(settings)
                try ServiceOptions.addPeerSearch(to: &session, settings)
                return session
            }
        }
        return try pools.open(for: model, isPeersOnly: isPeersOnly)
    }
}

extension Settings {
    /// Whether `--peers-only` is given. Throws if it is, although the inputs may not leave this
    /// computer.
    func isPeersOnly(_ pools: TaskPools) throws(UsageError) -> Bool {
        guard flag(.peersOnly) else { return false }
        guard pools.mayUseMesh else {
            throw UsageError(
                "--peers-only needs a mesh that you have chosen, for example with --peer, and "
                    + "cannot be combined with --alone or --private.")
        }
        return true
    }
}
