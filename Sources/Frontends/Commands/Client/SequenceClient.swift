import Gateway
import Primitives
import Runtime
import Service
import Store
import Tasks
import Workloads

/// The model and the workers of `bored embed --output` and `bored rerank`. It contacts the mesh
/// only for a large job whose inputs may leave this computer.
final class SequenceClient {
    /// The options that say where embedding and reranking commands run, as for `bored prompt`.
    static let options: [OptionSpecification] = ServiceOptions.all.compactMap { option in
        var option = option
        switch option.name {
        case "model", "activations", "as", "draft", "cache": return nil
        case "alone", "private": option.help = "keep the texts on this computer"
        case "private-layers": option.help = "the same as --private, whatever N is"
        case "wait": option.help = "how long a task waits for a node"
        default: break
        }
        return option
    }

    let model: OpenedSequenceModel
    private let settings: Settings
    private let local: ServiceSettings
    private var service: AnswerService?

    /// Loads the embedding model or reranker that a command's first operand names. A path is
    /// imported into the store first.
    init(_ settings: Settings, for purpose: SequenceModel.Purpose) throws {
        self.settings = settings
        local = try ServiceOptions.service(
            settings, as: ClientIdentity(), isAlone: settings.flag("alone"))
        let name = try local.store.nameOfModel(settings.operands[0], keys: local.storeKeys)
        let catalog = SequenceCatalog(
            local.store, threadCount: local.loop.threadCount, kernels: local.loop.kernels)
        model = try Self.worded { try catalog.model(named: name, for: purpose) }
    }

    /// Leaves the mesh, if an embedding or reranking command has joined it. Its task pools must be
    /// closed first.
    func leave() { service?.finish(waitsForWorkers: false) }

    /// Opens a task pool for an embedding or reranking command.
    ///
    /// - Parameter isLarge: whether the job is worth spreading over the mesh.
    func openPool(isLarge: Bool) throws -> any TaskPool {
        let isForPeers = settings.flag("peers-only")
        try settings.checkPeersOnly(local)
        if local.sharesInputs, isLarge || isForPeers {
            service = try AnswerService(
                try ServiceOptions.service(settings, as: ClientIdentity(), asking: model.name))
        }
        return try local.openPool(for: model, on: service, runsLocally: !isForPeers)
    }

    /// Runs the body, and turns an error that is meant for API clients into a command's error.
    static func worded<Value>(_ body: () throws -> Value) throws -> Value {
        do { return try body() } catch let error as GatewayError {
            throw CommandError(error.message)
        }
    }
}

extension Settings {
    /// Throws if `--peers-only` is given although the inputs may not leave this computer.
    func checkPeersOnly(_ local: ServiceSettings) throws(UsageError) {
        guard flag("peers-only"), !local.sharesInputs else { return }
        throw UsageError(
            "--peers-only needs a mesh that you have chosen, for example with --peer, and cannot "
                + "be combined with --alone or --private.")
    }
}
