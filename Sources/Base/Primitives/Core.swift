/// The interface between a sans-I/O protocol core and its driver.
///
/// A core is a value with no socket, clock, thread or entropy source. Datagrams, time and
/// randomness come in as arguments, and effects go out as data. Each call runs to completion, and
/// the driver drains the core's output before calling it again.
public protocol Core: ~Copyable {
    /// Handles an incoming datagram. Malformed input is counted, never thrown.
    mutating func receive(
        _ bytes: Span<UInt8>, from address: PeerAddress, at now: Instant, into outbox: inout Outbox)
    /// Runs a protocol core's expired timers. Its driver calls this at or after `nextDeadline`.
    mutating func fire(at now: Instant, into outbox: inout Outbox)
    /// When a protocol core's next timer is due and its driver must call `fire`, or `never`.
    var nextDeadline: Instant { get }
}

/// A sans-I/O protocol core that exchanges whole messages with peers over encrypted sessions.
/// `Node`, which wires the protocols together, drives it.
public protocol MessageCore: ~Copyable {
    /// Handles a complete message from an authenticated peer. `bytes[0]` is its `MessageKind`.
    /// Malformed input is counted, never thrown.
    mutating func receive(
        _ bytes: [UInt8], from peer: NodeID, at now: Instant, into outgoing: inout MessageQueue)
    /// Runs a protocol core's expired timers, and queues any messages that they produce.
    mutating func fire(at now: Instant, into outgoing: inout MessageQueue)
    /// When a protocol core's next timer is due and its driver must call `fire`, or `never`.
    var nextDeadline: Instant { get }
}
