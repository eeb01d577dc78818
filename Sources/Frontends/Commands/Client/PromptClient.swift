import Generating
import Glibc
import Identity
import Mailboxes
import MeshNode
import MeshSession
import Platform
import Primitives
import Runtime
import TextGeneration

/// A blocking interface to the mesh client, for commands that run one prompt at a time: `bored
/// prompt` and the demos. SIGINT and SIGTERM interrupt the current request.
final class PromptClient {
    /// The ID of the client's node, which appears in a chain if this process runs layers itself.
    let id: NodeID
    private let service: AnswerService
    private let peers: BootstrapPeers?
    private let doorbell: Doorbell
    /// The current request's events. Nil stands for SIGINT or SIGTERM.
    private let events: Mailbox<GenerationEvent?>
    private let testHold = TestHold()
    private var requestCount: UInt64 = 0
    /// Whether a signal has arrived. If it came too late for one request, it ends the next.
    private var isInterrupted = false

    /// Starts a mesh client for a command that runs one prompt at a time.
    ///
    /// - Parameters:
    ///   - peers: The nodes through which to join the mesh, or nil to run without one.
    ///   - adjust: Changes the client's settings before it starts.
    init(
        _ settings: Settings, as identity: borrowing ClientIdentity, peers: BootstrapPeers?,
        adjust: (inout AnswerSettings) -> Void = { _ in }
    ) throws {
        var wanted = try ServiceOptions.answering(settings, as: identity, isAlone: peers == nil)
        wanted.session.use(peers?.addresses ?? [])
        let timeout = wanted.session.timeout
        (wanted.modelSearchTime, wanted.downloadStallTime) = (timeout, timeout)
        // No later request would benefit from an MTP layer or, under a new key, from cached pages.
        wanted.fetchesMTPLayers = false
        wanted.session.loop.node.allowsPrefixCache = identity.isLasting
        wanted.session.loop.cacheByteLimit = Int(clamping: MachineMemory.byteCount)
        adjust(&wanted)
        id = wanted.session.keys.id
        self.peers = peers
        doorbell = try Doorbell()
        events = Mailbox(capacity: Limits.answerEventCount, doorbell: doorbell)
        wanted.session.onSignal = { [events] in events.require(nil) }
        service = try AnswerService(wanted)
    }

    /// Opens a model, first downloading the pieces that this process needs.
    ///
    /// - Parameters:
    ///   - name: The model's name or digest, or nil for the one that the options select.
    ///   - withVision: Whether the prompt has images, so that the vision encoder is needed too.
    func open(_ name: String? = nil, withVision: Bool = false) throws -> OpenedModel {
        let name = name ?? ""
        return try wait(for: { service.open(name, withVision: withVision, id: $0, watch: $1) }) {
            event in
            if case .modelOpened(let model) = event { model } else { nil }
        }
    }

    /// Generates a response, passing each progress event to `watch` on the calling thread. An
    /// interrupted response is returned with the text so far.
    func generate(
        _ prompt: TokenPrompt, with model: OpenedModel, watch: (GenerationEvent) -> Void
    ) throws -> Answer {
        var prompt = prompt
        prompt.heldTokenCount = testHold?.tokenCount
        return try wait(for: { service.generate(prompt, with: model, id: $0, watch: $1) }) {
            event in
            watch(event)
            guard case .finished(let answer) = event else { return nil }
            return answer
        }
    }

    /// Shuts the client down and tells its peers that it is leaving. The process is expected to
    /// exit soon.
    func leave() { service.finish(waitsForWorkers: false) }

    /// Starts a request on the mesh client and blocks, passing each progress event to a callback
    /// until that returns a result. Throws if the request fails.
    private func wait<Value>(
        for start: (ClientRequestID, @escaping AnswerService.Watch) -> Void,
        _ take: (GenerationEvent) -> Value?
    ) throws -> Value {
        requestCount += 1
        let id = ClientRequestID(number: requestCount)
        start(id) { [events] in events.require($0) }
        if isInterrupted { service.interrupt(id) }
        var bar = ProgressBar()
        while true {
            while let next = events.next() {
                guard let event = next else {
                    isInterrupted = true
                    service.interrupt(id)
                    continue
                }
                switch event {
                case .encoding(let progress): bar.show(progress)
                case .reading(let progress): bar.show(progress)
                default: bar.clear()
                }
                if case .failed(let error) = event { throw commandError(error) }
                if case .held = event {
                    testHold?.wait()
                    service.hold(id, false)
                }
                if case .notice(let text) = event { Console.note("(\(text))") }
                if let value = take(event) { return value }
            }
            var ready = pollfd(fd: doorbell.descriptor, events: Int16(POLLIN), revents: 0)
            // The pointer refers to one local structure.
            _ = unsafe poll(&ready, 1, -1)
            doorbell.clear()
        }
    }

    private func commandError(_ error: RequestError) -> CommandError {
        if error.isForLackOfPeers, let peers { return CommandError(noResponseFrom: peers) }
        guard case .generation(.cancelled, _, _, _) = error else { return CommandError("\(error)") }
        return CommandError("\(error)", exitCode: 130)
    }
}
