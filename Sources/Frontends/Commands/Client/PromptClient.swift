import Chats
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
    private let events: Mailbox<AnswerUpdate<RequestError>?>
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

    /// Shuts the client down and tells its peers that it is leaving. The process is expected to
    /// exit soon.
    func leave() { service.finish(waitsForWorkers: false) }

    /// Generates a response, passing each update to `watch` on the calling thread. An interrupted
    /// response is returned with the text so far.
    func respond(
        to request: AnswerRequest, pace: Interval = .zero,
        watch: (AnswerUpdate<RequestError>) -> Void
    ) throws -> Answer {
        let trace = AnswerTrace(pace: pace, heldTokenCount: testHold?.tokenCount)
        requestCount += 1
        let id = ClientRequestID(number: requestCount)
        service.ask(request, id: id, trace: trace) { [events] in events.require($0) }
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
                if case .chain(.held) = event {
                    testHold?.wait()
                    service.hold(id, false)
                }
                if case .notice(let text) = event { Console.note("(\(text))") }
                watch(event)
                if case .ended = event, let answer = trace.answer { return answer }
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
