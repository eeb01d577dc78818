public import Identity
public import Primitives

/// The reason why a transport session with a peer ended. The raw value is sent in the close frame.
public enum CloseReason: UInt8, Sendable, CaseIterable {
    /// A session ended because the peer shut down or closed it deliberately.
    case left = 0
    /// A session ended because the peer left packets unacknowledged for too long.
    case timeout = 1
    /// A session with a peer ended because it carried no messages for too long.
    case idle = 2
    /// A session ended because one of its two nodes needed the table slot or memory for other
    /// peers.
    case evicted = 3
    /// A session ended because one of its two nodes violated the transport protocol.
    case protocolViolation = 4
    /// A session ended because the peer started a new one, after a restart or after losing this
    /// one.
    case replaced = 5

    /// Whether the session ended only to save resources, which says nothing about the peer.
    public var isRoutine: Bool { self == .idle || self == .evicted }
}

/// An event that the encrypted transport reports to its node, such as a new session or a message.
public enum SessionEvent: Sendable {
    /// A session with a peer was established, whichever side dialed. Rekeys do not repeat this
    /// event.
    case established(NodeRecord, address: PeerAddress)
    /// A connected peer sent a newer version of its node record (its keys, addresses and flags).
    case recordChanged(NodeRecord)
    /// A complete message arrived from a peer. The transport delivers each message exactly once.
    case message(from: NodeID, bytes: [UInt8])
    /// An established session with a peer ended, other than by this node's own call to `close`.
    case closed(NodeID, CloseReason)
    /// A session that ended as `idle` or `evicted` still had unacknowledged messages for its peer.
    /// They were dropped. This follows the `closed` event.
    case undelivered(NodeID)
    /// An early attempt at a handshake with a peer got no response. More attempts follow.
    case unanswered(NodeID)
    /// The handshake with a peer failed, and the messages queued for that peer were dropped.
    case unreachable(NodeID)
    /// The node at an address answered this node's request for its record (keys and addresses).
    case introduced(NodeRecord, at: PeerAddress)
    /// A request for the record (keys and addresses) of the node at an address got no answer.
    case silent(PeerAddress)
    /// A request for the node record at an address looped back: the address is this node's own.
    case reachedSelf(PeerAddress)
    /// Asked for its node record, the node at an address replied with this node's own identity key,
    /// so two nodes share that key.
    case keyUsed(at: PeerAddress)
    /// A second computer has started a handshake with the key of a connected peer.
    case cloned(NodeID)
    /// A member of this computer's household has refused a handshake, because it was revoked.
    case revoked(by: NodeID)
    /// A peer reported the address from which it sees this node's packets, as a STUN server would.
    case observed(PeerAddress, by: NodeID)
    /// This node answered an unsolicited handshake from a host that it had not dialed.
    case reachedByStranger(NodeID, from: PeerAddress)
    /// A connected peer has stopped acknowledging, or has been silent for so long that NAT mappings
    /// may have expired. A relay may know where it is.
    case stalled(NodeID)
}

/// Whether the transport accepted a message for sending to a peer, and if not, why.
public enum SendVerdict: Sendable {
    case accepted
    /// A message was not sent because there is neither a session nor a handshake with its
    /// recipient.
    case noSession
    /// A message was not sent because the send queue for its recipient is full.
    case full
    /// A message was not sent because it is empty or exceeds the transport's size limit
    /// (`Limits.messageByteCount`).
    case tooLong
}

/// The transport's counters for traffic, handshakes and dropped packets since the node started.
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
