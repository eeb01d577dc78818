public import Identity
public import MeshNode
public import Platform
public import Primitives
public import Runtime
public import Store

/// A client's temporary node, which the calling thread drives: it joins a mesh, waits for what it
/// needs, and leaves. `SessionThread` has one that several threads share.
public struct MeshSession: ~Copyable {
    /// The node's event loop, for reading the node's state and giving it orders.
    public var loop: NodeLoop
    /// How often to ask peers for the states of their neighbors, which a transient node does not
    /// hear of by itself. Nil for never.
    public var stateRefreshInterval: Interval?
    private var nextStateRefresh = Instant.origin

    /// Binds the node's socket and starts its threads, without contacting anyone.
    ///
    /// - Parameter watchesSignals: Whether SIGINT and SIGTERM end the session's waits, instead of
    ///   the process.
    public init(
        keys: NodeKeys, settings: NodeLoopSettings, store: ModelStore?, watchesSignals: Bool
    ) throws(SystemError) {
        var loop = try NodeLoop(keys: keys, settings: settings, store: store)
        if watchesSignals { try loop.watchSignals() }
        self.loop = loop
    }

    /// Whether a signal has arrived. All waits then end at once.
    public var isInterrupted: Bool { loop.isSignalled }

    /// Contacts bootstrap peers, without waiting for them.
    public mutating func join(through addresses: [PeerAddress]) {
        loop.with { node, now, outbox in node.meet(addresses, at: now, into: &outbox) }
    }

    /// Sleeps until there is input, a timer is due or `limit` passes, and returns the node's
    /// events.
    public mutating func turn(until limit: Instant = .never) throws(SystemError) -> [NodeEvent] {
        guard let stateRefreshInterval else { return try loop.turn(until: limit) }
        if nextStateRefresh <= SystemClock.now() {
            nextStateRefresh = SystemClock.now() + stateRefreshInterval
            loop.with { node, now, outbox in node.askStates(at: now, into: &outbox) }
        }
        return try loop.turn(until: min(limit, nextStateRefresh))
    }

    /// Runs the node until a condition holds, the time is up or a signal arrives. Returns whether
    /// the condition holds.
    ///
    /// - Parameter interval: How often to check a condition that can change without any input.
    @discardableResult
    public mutating func wait(
        atMost timeout: Interval, checkingEvery interval: Interval? = nil,
        until isMet: (borrowing Node) -> Bool
    ) throws(SystemError) -> Bool {
        let end = SystemClock.now() + timeout
        while !isMet(loop.node) {
            let now = SystemClock.now()
            guard now < end, !isInterrupted else { return false }
            _ = try turn(until: min(end, now + (interval ?? timeout)))
        }
        return true
    }

    /// Runs the node for some time, or until a signal arrives.
    public mutating func wait(for time: Interval) throws(SystemError) {
        try wait(atMost: time) { _ in false }
    }

    /// Tells the peers that the client is leaving, and waits briefly for their acknowledgments.
    public mutating func leave() throws(SystemError) { try loop.leave() }

    /// Stops the node's threads, in a process that goes on without it.
    public consuming func finish() { loop.finish() }
}
