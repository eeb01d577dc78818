import Mailboxes
public import Platform
import Primitives
import Synchronization

/// Runs a client's node on a thread of its own, so that other threads can share it.
public final class SessionThread: Sendable {
    public let link: SessionLink
    private let thread: PlainThread

    /// Starts a session that only runs tasks.
    public convenience init(_ settings: ClientSettings) throws(SystemError) {
        try self.init(try SessionLoop(settings)) { session in
            var session = session
            // After an error of the socket, the open tasks fail by their own timeouts.
            while !session.isLeaving { _ = try? session.turn(until: .never) }
            session.finish()
        }
    }

    /// Starts a session whose thread has further work.
    ///
    /// - Parameter run: Calls `turn` until the session is leaving, and then `finish`.
    public init(
        _ session: consuming sending SessionLoop,
        run: @escaping @Sendable (consuming SessionLoop) -> Void
    ) throws(SystemError) {
        let link = session.link
        let handover = Handover(session)
        thread = try PlainThread(name: "bored-session") {
            if let session = handover.take() { run(session) }
        }
        self.link = link
    }

    /// Fails all open tasks, leaves the mesh gracefully and ends the thread.
    ///
    /// - Parameter waitsForWorkers: False in a process that is about to exit, which need not wait
    ///   for threads that are loading a model or computing a step.
    public func finish(waitsForWorkers: Bool = true) {
        link.messages.require { $0.beginLeaving(waitsForWorkers: waitsForWorkers) }
        thread.join()
    }
}

/// Transfers a noncopyable session to the thread that will run it.
private final class Handover: Sendable {
    private let session: Mutex<SessionLoop?>

    init(_ session: consuming sending SessionLoop) { self.session = Mutex(session) }

    func take() -> SessionLoop? { session.withLock { $0.take() } }
}
