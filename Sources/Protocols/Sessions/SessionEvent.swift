public import Identity
public import Primitives

/// The reason why a session ended. The raw value is sent in the close frame.
public enum CloseReason: UInt8, Sendable, CaseIterable {
    /// The peer shut down or closed the session.
    case left = 0
    /// Packets stayed unacknowledged.
    case timeout = 1
    /// The session was idle for too long.
    case idle = 2
    /// One side needed the slot or the memory.
    case evicted = 3
    /// One side violated the protocol.
    case protocolViolation = 4
    /// The peer started a new session, after a restart or after losing this one.
    case replaced = 5
}

/// A notification from `SessionCore` to its node.
public enum SessionEvent: Sendable {
    /// A session was established, in either role. Rekeys do not repeat this event.
    case established(NodeRecord, address: PeerAddress)
    /// The peer pushed a record with a higher sequence number.
    case recordChanged(NodeRecord)
    /// A complete message, delivered exactly once.
    case message(from: NodeID, bytes: [UInt8])
    /// An established session ended for a reason other than this node's own `close`.
    case closed(NodeID, CloseReason)
    /// An early handshake attempt got no response. More attempts follow.
    case unanswered(NodeID)
    /// A handshake failed, and the messages queued for it were dropped.
    case unreachable(NodeID)
    /// An inquiry was answered.
    case introduced(NodeRecord, at: PeerAddress)
    /// An inquiry timed out.
    case silent(PeerAddress)
    /// An inquiry looped back to this node.
    case reachedSelf(PeerAddress)
    /// Another node answered an inquiry with this node's own key.
    case keyUsed(at: PeerAddress)
    /// This node's address as seen by a peer.
    case observed(PeerAddress, by: NodeID)
    /// This node answered an unsolicited handshake from a host that it had not dialed.
    case reachedByStranger(NodeID, from: PeerAddress)
    /// A connected peer has stopped acknowledging, or has been silent for so long that NAT mappings
    /// may have expired. A relay may know where it is.
    case stalled(NodeID)
}

/// The result of `send`.
public enum SendVerdict: Sendable {
    case accepted
    /// There is neither a session nor a handshake with this peer.
    case noSession
    /// The send queue is full.
    case full
    /// Longer than `Limits.messageByteCount`, or empty.
    case tooLong
}

/// Counters for traffic, handshakes and dropped packets since the core was created.
public struct SessionCounters: NamedCounters, Hashable {
    public var packetsReceived: UInt64 = 0
    public var packetsSent: UInt64 = 0
    public var bytesReceived: UInt64 = 0
    public var bytesSent: UInt64 = 0
    public var messagesSent: UInt64 = 0
    public var messagesReceived: UInt64 = 0
    public var messagesCompressed: UInt64 = 0
    public var handshakesStarted: UInt64 = 0
    public var handshakesAnswered: UInt64 = 0
    public var sessionsEstablished: UInt64 = 0
    public var sessionsClosed: UInt64 = 0
    public var rekeys: UInt64 = 0
    public var pathsChanged: UInt64 = 0
    public var cookiesSent: UInt64 = 0
    public var cookiesReceived: UInt64 = 0
    public var packetsLost: UInt64 = 0
    public var parityPacketsSent: UInt64 = 0
    /// Lost incoming packets that were rebuilt from parity.
    public var packetsRecovered: UInt64 = 0
    public var probes: UInt64 = 0
    public var spuriousFragments: UInt64 = 0
    public var introductionsSent: UInt64 = 0
    public var packetsRelayed: UInt64 = 0

    // Reasons for which a datagram or a part of it was dropped.
    public var droppedUnknownKind: UInt64 = 0
    public var droppedWrongSize: UInt64 = 0
    public var droppedWrongMAC: UInt64 = 0
    public var droppedRateLimited: UInt64 = 0
    public var droppedUnauthentic: UInt64 = 0
    public var droppedWrongRecord: UInt64 = 0
    public var droppedReplayed: UInt64 = 0
    public var droppedUnknownIndex: UInt64 = 0
    public var droppedExpiredKey: UInt64 = 0
    public var droppedOtherSwarm: UInt64 = 0
    public var droppedUnasked: UInt64 = 0
    public var droppedMalformed: UInt64 = 0
    public var droppedOverLimit: UInt64 = 0
    public var droppedTableFull: UInt64 = 0
    public var droppedOutboxFull: UInt64 = 0
    public var droppedCrossing: UInt64 = 0

    public init() {}

    public var named: KeyValuePairs<String, UInt64> {
        [
            "packetsReceived": packetsReceived,
            "packetsSent": packetsSent,
            "bytesReceived": bytesReceived,
            "bytesSent": bytesSent,
            "messagesSent": messagesSent,
            "messagesReceived": messagesReceived,
            "messagesCompressed": messagesCompressed,
            "handshakesStarted": handshakesStarted,
            "handshakesAnswered": handshakesAnswered,
            "sessionsEstablished": sessionsEstablished,
            "sessionsClosed": sessionsClosed,
            "rekeys": rekeys,
            "pathsChanged": pathsChanged,
            "cookiesSent": cookiesSent,
            "cookiesReceived": cookiesReceived,
            "packetsLost": packetsLost,
            "parityPacketsSent": parityPacketsSent,
            "packetsRecovered": packetsRecovered,
            "probes": probes,
            "spuriousFragments": spuriousFragments,
            "introductionsSent": introductionsSent,
            "packetsRelayed": packetsRelayed,
            "droppedUnknownKind": droppedUnknownKind,
            "droppedWrongSize": droppedWrongSize,
            "droppedWrongMAC": droppedWrongMAC,
            "droppedRateLimited": droppedRateLimited,
            "droppedUnauthentic": droppedUnauthentic,
            "droppedWrongRecord": droppedWrongRecord,
            "droppedReplayed": droppedReplayed,
            "droppedUnknownIndex": droppedUnknownIndex,
            "droppedExpiredKey": droppedExpiredKey,
            "droppedOtherSwarm": droppedOtherSwarm,
            "droppedUnasked": droppedUnasked,
            "droppedMalformed": droppedMalformed,
            "droppedOverLimit": droppedOverLimit,
            "droppedTableFull": droppedTableFull,
            "droppedOutboxFull": droppedOutboxFull,
            "droppedCrossing": droppedCrossing,
        ]
    }
}
