public import BoredInference
import Identity
import MeshNode
import Networking
import Platform
import Primitives
import Runtime
import Service
import Store
import Synchronization
import TextGeneration
import Trust

/// A client that runs prompts on the nodes of a mesh, as `bored prompt --peer` does. Tasks may
/// share one client, and their requests run concurrently. It leaves the mesh when it is released.
///
/// The nodes that compute a request can read its prompt and response.
public final class MeshClient: Sendable {
    private let service: AnswerService
    private let requestCount = Atomic<UInt64>(0)

    /// Joins a mesh under a new key. Peers need not be running yet: the client keeps trying them.
    ///
    /// - Parameters:
    ///   - peers: the addresses of nodes to join through, such as `desktop.local:7777`.
    ///   - swarm: the name that those nodes were given with `--swarm`.
    ///   - library: keeps each model's tokenizer, embedding and output head, which the client
    ///     downloads from peers on first use.
    ///   - waitSeconds: how long a request waits for peers, busy nodes and missing layers.
    public init(
        peers: [String], swarm: String = "public", library: ModelLibrary, waitSeconds: Int = 15
    ) throws(BoredError) {
        guard (1...Limits.firstContactCount).contains(peers.count) else {
            throw BoredError("A client needs 1 to \(Limits.firstContactCount) peers.")
        }
        guard Fleet(swarm: swarm) == nil else {
            throw BoredError("MeshClient can't join a fleet. Use the HTTP API of bored serve.")
        }
        service = try BoredError.catching {
            let names = try peers.map { try PeerName($0) }
            var settings = ServiceSettings(
                client: NodeKeys.make(entropy: SystemEntropy.bytes(64)), swarm: swarm,
                firstSequence: 1, store: library.store, runsOwnLayers: false)
            settings.findContacts = { names.flatMap { (try? $0.addresses()) ?? [] } }
            settings.storeKeys = try library.directory.keys()
            settings.patience = .seconds(min(max(0, waitSeconds), 86_400))
            settings.loop.directory = library.directory
            settings.loop.node.trust.reputation = library.directory.reputation()
            settings.loop.threadCount = MachineCPUs.count
            return try AnswerService(settings)
        }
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
        let opened = try await run({ service.open(model ?? "", id: $0, watch: $1) }) { event in
            if case .modelOpened(let opened) = event { opened } else { nil }
        }
        let tokens = TokenPrompt(
            ids: try prompt.tokenIDs(for: opened.text),
            settings: try options.settings(for: opened.text))
        return try await run({ service.generate(tokens, with: opened, id: $0, watch: $1) }) {
            event in
            if case .text(let text) = event { onText(text) }
            guard case .finished(let answer) = event else { return nil }
            return Response(answer)
        }
    }

    /// Starts a request of the service, and passes its events to `take` until that returns a value.
    private func run<Value>(
        _ start: (ClientRequestID, @escaping AnswerService.Watch) -> Void,
        _ take: (GenerationEvent) -> Value?
    ) async throws -> Value {
        let id = ClientRequestID(number: requestCount.add(1, ordering: .relaxed).newValue)
        // The response's token limit bounds the stream's buffer.
        let (events, continuation) = AsyncStream.makeStream(of: GenerationEvent.self)
        start(id) { continuation.yield($0) }
        for await event in events where !Task.isCancelled {
            if case .failed(let error) = event { throw BoredError(error.description) }
            if let value = take(event) { return value }
        }
        service.cancel(id)
        throw CancellationError()
    }
}
