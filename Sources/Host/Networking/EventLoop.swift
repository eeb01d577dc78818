import CLinux
public import Mailboxes
public import Platform
public import Primitives

/// The epoll set that a node's main thread waits on: its UDP socket, wakeups from other threads,
/// network interface changes, and SIGTERM or SIGINT.
public struct EventLoop: ~Copyable {
    /// The events that woke a node's main thread from epoll; empty if only the deadline passed.
    public struct Events: OptionSet, Sendable {
        public let rawValue: UInt32
        public init(rawValue: UInt32) { self.rawValue = rawValue }

        public static let datagrams = Events(rawValue: 1 << 0)
        public static let wakeup = Events(rawValue: 1 << 1)
        /// SIGTERM or SIGINT arrived: shut down gracefully.
        public static let signal = Events(rawValue: 1 << 2)
        /// The machine's interfaces or their addresses have changed.
        public static let interfaces = Events(rawValue: 1 << 3)
    }

    /// The eventfd through which other threads wake the node's main thread when they queue
    /// something for it.
    public let doorbell: Doorbell
    private let poll: Descriptor
    private var signals: CInt = -1

    public init(_ socket: borrowing DatagramSocket) throws(SystemError) {
        let doorbell = try Doorbell.open()
        let poll = try Descriptor(bored_poll_open(), "epoll_create")
        try watch(socket.descriptor.number, .datagrams, with: poll)
        try watch(doorbell.descriptor, .wakeup, with: poll)
        self.doorbell = doorbell
        self.poll = poll
    }

    /// Delivers SIGTERM and SIGINT as events and ignores SIGPIPE. Only one loop per process may
    /// call this.
    public mutating func watchSignals() throws(SystemError) {
        signals = try checked(bored_signals_open(), "eventfd for signals")
        try watch(signals, .signal, with: poll)
    }

    /// Makes changes to the machine's network interfaces wake the node's event loop.
    package func watchInterfaces(_ interfaces: borrowing InterfaceWatch) throws(SystemError) {
        try watch(interfaces.descriptor.number, .interfaces, with: poll)
    }

    /// Blocks the node's main thread in epoll until a datagram, wakeup, signal or interface change
    /// arrives, or `deadline` passes.
    public func wait(until deadline: Instant) throws(SystemError) -> Events {
        var nanoseconds = UInt64.max
        if deadline != .never { nanoseconds = deadline.since(SystemClock.now()).nanoseconds }
        var tokens: [4 of UInt32] = [0, 0, 0, 0]
        var span = tokens.mutableSpan
        let count = try unsafe span.withUnsafeMutableBufferPointer { buffer throws(SystemError) in
            // The buffer has four slots, matching the count.
            try checked(
                unsafe bored_poll_wait(poll.number, nanoseconds, buffer.baseAddress, 4),
                "epoll_wait")
        }
        var events: Events = []
        for index in 0..<Int(count) { events.insert(Events(rawValue: tokens[index])) }
        if events.contains(.wakeup) { doorbell.clear() }
        if events.contains(.signal) { bored_event_clear(signals) }
        return events
    }
}

private func watch(
    _ descriptor: CInt, _ event: EventLoop.Events, with poll: borrowing Descriptor
) throws(SystemError) {
    _ = try checked(bored_poll_add(poll.number, descriptor, event.rawValue), "epoll_ctl")
}

extension Doorbell {
    /// Creates an eventfd for waking a thread, reporting failure as a `SystemError`.
    package static func open() throws(SystemError) -> Doorbell {
        do throws(Failure) { return try Doorbell() } catch {
            throw SystemError(code: error.code, call: "eventfd")
        }
    }
}
