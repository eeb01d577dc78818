public import Chats
public import Identity
import Mailboxes
import MeshNode
public import MeshSession
public import Platform
public import Primitives
import Runtime
import Transformers

/// The client behind `bored prompt`, `chat`, `serve` and `batch`. It runs many generation requests
/// concurrently, over one connection to the mesh or locally.
///
/// One thread runs the node's loop, and a worker thread opens models and tokenizes prompts. Two
/// more decode and encode images. Methods can be called from any thread. Callers choose request
/// IDs, which must be unique among active requests.
public final class AnswerService: Sendable {
    /// A callback that receives the progress of a request, such as generated text. It runs on
    /// the client's event loop, so it must be fast and must not block.
    public typealias UpdateHandler = @Sendable (AnswerUpdate<RequestError>) -> Void

    private let messages: Mailbox<AnswerLoop.Message>
    private let thread: SessionThread

    /// The service's session, which can also run tasks.
    public var session: SessionLink { thread.link }

    /// Starts a mesh client: binds its node's UDP socket, and starts its event loop and worker
    /// threads. Throws if the system can't provide them.
    public init(_ settings: AnswerSettings) throws(SystemError) {
        let session = try SessionLoop(settings.session)
        let messages = Mailbox<AnswerLoop.Message>(
            capacity: Limits.answerMessageCount, doorbell: session.loop.doorbell)
        let longReader = try FairWorker(
            jobLimit: Limits.longRequestCount, byteLimit: Limits.longRequestsByteCount)
        thread = try SessionThread(session) { session in
            var answers = AnswerLoop(settings, session, messages, longReader)
            answers.run()
            answers.finish()
        }
        self.messages = messages
    }

    /// Opens a model ahead of its first request, downloading pieces from peers if necessary.
    ///
    /// - Parameter name: the model's name or digest, or empty for the default model.
    public func preload(_ name: String = "") { messages.require { $0.want(name, for: nil) } }

    /// Interrupts the opening of a model or the generation of a response. A response that has its
    /// first token is reported as finished with the text so far; otherwise the request fails as
    /// canceled.
    public func interrupt(_ id: ClientRequestID) { messages.require { $0.interrupt(id) } }

    /// Starts generating the responses to a request. The callback's events end with one
    /// `ended` per response, or with `failed`.
    ///
    /// - Parameters:
    ///   - account: The customer to charge, or nil for the owner.
    ///   - onDelegation: Is called if a batch's request goes to a worker's backlog. From then on,
    ///     it does not count against the limit on open requests.
    public func ask(
        _ request: AnswerRequest, id: ClientRequestID, account: (any RequestAccount)? = nil,
        trace: AnswerTrace? = nil, onDelegation: (@Sendable () -> Void)? = nil,
        onUpdate: @escaping UpdateHandler
    ) {
        let running = RunningRequest(id, .answer(request, onUpdate), account: account, trace: trace)
        running.onDelegation = onDelegation
        begin(running)
    }

    /// Tokenizes a request's only prompt, after the chat template is applied, and passes the result
    /// to the callback once. Nothing is charged.
    public func tokenize(
        _ request: AnswerRequest, wantsText: Bool, id: ClientRequestID,
        account: (any RequestAccount)? = nil,
        completion: @escaping @Sendable (Result<Tokenization, RequestError>) -> Void
    ) {
        let task = RunningRequest.Task.tokenize(request, wantsText: wantsText, completion)
        begin(RunningRequest(id, task, account: account))
    }

    /// Opens a model as a request for it would, and passes its description to the callback once.
    public func open(
        _ name: String, id: ClientRequestID, account: (any RequestAccount)?,
        onNotice: @escaping @Sendable (String) -> Void,
        completion: @escaping @Sendable (Result<ModelTraits, RequestError>) -> Void
    ) {
        let request = AnswerRequest(model: name, prompts: [], sampling: .greedy)
        begin(RunningRequest(id, .open(request, onNotice: onNotice, completion), account: account))
    }

    private func begin(_ request: RunningRequest) {
        let isTaken = messages.post(
            { $0.begin(request) }, leaving: Limits.answerMessageCount / 2)
        if !isTaken { request.fail(.overloaded(.requests)) }
    }

    /// Cancels a generation request and frees its state on the stages. Its callback may still
    /// receive events that were already in flight.
    public func cancel(_ id: ClientRequestID) { cancel([id]) }

    public func cancel(_ ids: [ClientRequestID]) {
        messages.require { loop in for id in ids { loop.remove(id) } }
    }

    /// Runs the closing checks of the workers that have answered a customer's batches, and calls
    /// back once they have ended.
    public func conclude(for customer: CustomerID, completion: @escaping @Sendable () -> Void) {
        messages.require { $0.conclude(for: customer, then: completion) }
    }

    /// Pauses or resumes generation for a request, to apply backpressure from a slow client.
    public func hold(_ id: ClientRequestID, _ isHeld: Bool) {
        messages.require { $0.hold(id, isHeld) }
    }

    /// Takes a snapshot of the mesh's nodes and models as this client sees them, and passes it to
    /// the callback once.
    public func look(completion: @escaping @Sendable (MeshView) -> Void) {
        messages.require { $0.look(completion) }
    }

    /// Asks a node of the user's fleet to pause or to resume, without waiting for it.
    public func ask(_ member: NodeID, toPause isPaused: Bool) {
        messages.require { client in
            client.session.loop.with { node, now, outbox in
                node.ask(member, toPause: isPaused, at: now, into: &outbox)
            }
        }
    }

    /// Sends a household's changed member list to its computers, without waiting for them.
    public func publish(_ list: MemberList) {
        messages.require { $0.session.loop.with { $0.publish(list, at: $1, into: &$2) } }
    }

    /// Has a model unloaded as soon as it is unused, unless it is pinned or configured.
    public func unload(_ model: Digest) {
        messages.require { client in
            client.session.loop.with { $0.keep(model, seconds: 0, at: $1, into: &$2) }
        }
    }

    /// Shuts the client down: fails all active requests and leaves the mesh gracefully.
    ///
    /// - Parameter waitsForWorkers: false in a process that is about to exit, which need not wait
    ///   for threads that are loading a model or computing a step.
    public func finish(waitsForWorkers: Bool = true) {
        thread.finish(waitsForWorkers: waitsForWorkers)
    }
}
