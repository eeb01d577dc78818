public import BoredInference
import Chats
import Circle
import Discovery
import Generating
import Identity
import Membership
import MeshNode
import MeshSession
import Networking
import Platform
import Primitives
import Runtime
import Store
import Synchronization
import TaskRunning
import TextGeneration
import Trust

/// A client that runs prompts, embeddings and jobs on the nodes of a mesh, as the `bored` command
/// does with `--peer`. Tasks may share one client, and their requests run concurrently. It leaves
/// the mesh when it is released.
///
/// The nodes that compute a request can read its input and output.
public final class MeshClient: Sendable {
    let service: AnswerService
    let sequenceModels: SequenceCatalog
    private let requestCount = Atomic<UInt64>(0)

    /// Joins a mesh under a new key. Peers need not be running yet: the client keeps trying them.
    ///
    /// - Parameters:
    ///   - peers: the addresses of nodes to join through, such as `desktop.local:7777`.
    ///   - swarm: the name that those nodes were given with `--swarm`.
    ///   - library: keeps each model's tokenizer, embedding and output head, which the client
    ///     downloads from peers on first use.
    ///   - waitSeconds: how long a request waits for peers, busy nodes and missing layers.
    public convenience init(
        peers: [String], swarm: String = "public", library: ModelLibrary, waitSeconds: Int = 15
    ) throws(BoredError) {
        guard (1...Limits.firstContactCount).contains(peers.count) else {
            throw BoredError(
                .invalidArgument, "A client needs 1 to \(Limits.firstContactCount) peers.")
        }
        guard Fleet(swarm: swarm) == nil else {
            throw BoredError(
                .invalidArgument, "A fleet admits only members. Use MeshClient(fleetOf:).")
        }
        let settings = try BoredError.catching {
            let names = try peers.map { try PeerName($0) }
            var settings = try library.sessionSettings(
                swarm: Swarm(name: swarm), waitSeconds: waitSeconds)
            settings.findPeers = { names.flatMap { (try? $0.addresses()) ?? [] } }
            return settings
        }
        try self.init(settings)
    }

    /// Connects to the fleet that a library's data directory has joined, as that member. Throws if
    /// it has joined none, or if the membership has ended.
    ///
    /// - Parameters:
    ///   - peers: the addresses of nodes to join through. If empty, the node on this computer, or
    ///     else the addresses in the invite code.
    ///   - waitSeconds: how long a request waits for peers, busy nodes and missing layers.
    public convenience init(
        fleetOf library: ModelLibrary, peers: [String] = [], waitSeconds: Int = 15
    ) throws(BoredError) {
        guard peers.count <= Limits.firstContactCount else {
            throw BoredError(
                .invalidArgument, "A client takes at most \(Limits.firstContactCount) peers.")
        }
        let settings = try BoredError.catchingMembership {
            let (invitation, membership) = try library.fleetMembership()
            var settings = try library.sessionSettings(
                swarm: invitation.swarm, waitSeconds: waitSeconds)
            try membership.apply(to: &settings.loop, for: settings.keys.id)
            settings.loop.node.circle.key = .fleet
            var search = PeerSearch(swarm: invitation.swarm, directory: library.directory)
            search.fleetAddresses = invitation.addresses
            settings.findPeers = search.repeated(preferring: try peers.map { try PeerName($0) })
            return settings
        }
        try self.init(settings)
    }

    private init(_ settings: ClientSettings) throws(BoredError) {
        service = try BoredError.catching { try AnswerService(AnswerSettings(settings)) }
        sequenceModels = SequenceCatalog(settings)
    }

    deinit { service.finish() }

    /// Generates a response on the mesh. Throws `CancellationError` if the task is canceled, which
    /// also frees the request on its nodes, and `BoredError` for any other failure.
    ///
    /// - Parameters:
    ///   - model: a model's name or digest. If nil, the mesh's only model, or else the built-in
    ///     one.
    ///   - onText: receives the response in parts, as it is generated.
    @discardableResult
    public func generate(
        _ prompt: Prompt, model: String? = nil, options: GenerationOptions = GenerationOptions(),
        onText: (String) -> Void = { _ in }
    ) async throws -> Response {
        let request = try options.request(for: prompt, model: model ?? "")
        let trace = AnswerTrace()
        let id = ClientRequestID(number: requestCount.add(1, ordering: .relaxed).newValue)
        // The response's token limit bounds the stream's buffer.
        let (events, continuation) = AsyncStream.makeStream(of: AnswerUpdate<RequestError>.self)
        service.ask(request, id: id, trace: trace) { continuation.yield($0) }
        for await event in events where !Task.isCancelled {
            if case .failed(let error) = event { throw BoredError(.init(error), error.description) }
            if case .text(_, let text, _) = event { onText(text) }
            if case .ended = event, let answer = trace.answer { return Response(answer) }
        }
        service.cancel(id)
        throw CancellationError()
    }
}

extension ModelLibrary {
    /// The settings of a client with a new key that keeps its files in this library.
    fileprivate func sessionSettings(swarm: Swarm, waitSeconds: Int) throws -> ClientSettings {
        var settings = ClientSettings(
            client: NodeKeys.make(entropy: SystemEntropy.bytes(64)), swarm: swarm, firstSequence: 1,
            store: store, runsOwnLayers: false)
        settings.storeKeys = try directory.keys()
        settings.timeout = .seconds(min(max(0, waitSeconds), 86_400))
        settings.loop.directory = directory
        settings.loop.node.trust.reputation = directory.reputation()
        settings.loop.threadCount = MachineCPUs.count
        return settings
    }
}
