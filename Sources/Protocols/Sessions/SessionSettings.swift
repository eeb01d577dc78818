public import Identity
public import Primitives

/// A node's local settings for the encrypted transport, such as timeouts and limits. Constants that
/// peers must share are in `ProtocolConstants`.
public struct SessionSettings: Sendable {
    public var swarm: SwarmKey
    /// Checks the membership certificates of peers in a fleet (a private mesh); nil in an open
    /// swarm.
    @Indirect public var door: FleetAdmission?
    /// The proof-of-work difficulty for peer IDs, in leading zero bits.
    public var puzzleBitCount: Int
    /// The transport closes the session with a peer after it has been idle for this long.
    public var idleTimeout: Interval
    /// A peer counts as lost once it has left packets unacknowledged for this long, and for at
    /// least four probe timeouts (PTO, RFC 9002).
    public var lossTimeout: Interval
    /// The timeout of each handshake attempt. The handshake fails after the last one.
    public var handshakeWaits: [Interval]
    /// The timeout of each attempt to ask the node at an address for its record (keys and
    /// addresses). The request fails after the last one.
    public var inquiryWaits: [Interval]
    /// The number of incoming handshakes per second above which initiators must first prove their
    /// address with a cookie.
    public var handshakesBeforeCookies: Int
    /// The maximum number of peer sessions. At the limit, the least recently used idle one is
    /// closed.
    public var sessionCount: Int
    /// The memory limit, over all peer sessions, for incoming messages under reassembly, and
    /// separately for queued outgoing messages.
    public var bufferByteLimit = Limits.reassemblyByteCountOfAll
    /// The age of its encryption keys at which a session that has carried a megabyte rekeys.
    public var rekeyInterval: Interval
    /// The age of its encryption keys at which a session rekeys, however little it has carried.
    public var quietRekeyInterval: Interval

    /// How long an idle NAT mapping is assumed to last. The shortest NAT timeouts are 30 s.
    public static let mappingLifetime = Interval.seconds(29)
    /// How long a session that an inference request needs survives without hearing from its peer.
    static let outageTimeout = Interval.seconds(60)
    /// How long a session's old keys can still decrypt late packets after a rekey.
    static let oldKeyLifetime = Interval.seconds(30)
    /// After this long without an acknowledgement, the transport suspects that a peer has changed
    /// its address.
    static let stallTime = Interval.milliseconds(400)
    /// The minimum timeout for a handshake attempt through a relay.
    static let relayedHandshakeWait = Interval.milliseconds(750)
    /// The longest timeout of a handshake attempt with a peer whose replies are late. The peer
    /// discards its keys after this time.
    static let slowHandshakeWait = Interval.seconds(10)
    /// How long a reply to a handshake attempt or to a request for a record is still recognized.
    static let lateReplyMemory = Interval.seconds(20)
    /// A relay may evict a circuit that has been idle for this long to make room for another.
    static let relayedChannelRest = Interval.seconds(3)
    /// The relay rate limit for each direction of a circuit, as a burst of packets and the interval
    /// between further ones: about 600 kB/s.
    package static let relayPace = (burst: 1_024, interval: Interval.milliseconds(2))
    /// The rate limit in bytes for all the circuits that a node relays, taken together: 2.5 MB/s.
    package static let relayBytePace = (burst: 10_000_000, interval: Interval.nanoseconds(400))
    /// The rate limit for traffic relayed for others while this node's own activations keep its
    /// uplink busy: about 30 kB/s.
    static let yieldingRelayPace = (burst: 32, interval: Interval.milliseconds(40))
    /// The packet rate limit per relay circuit on a node that has not volunteered as a relay:
    /// enough for hole punching.
    static let briefRelayPace = (burst: 64, interval: Interval.milliseconds(250))

    public init(swarm: SwarmKey) {
        self.swarm = swarm
        puzzleBitCount = Limits.puzzleBitCount
        idleTimeout = .minutes(3)
        lossTimeout = .seconds(3)
        handshakeWaits = [250, 500, 1_000, 1_000, 1_000].map { .milliseconds($0) }
        inquiryWaits = [250, 250, 500, 1_000, 1_000].map { .milliseconds($0) }
        handshakesBeforeCookies = 50
        sessionCount = Limits.sessionCount
        rekeyInterval = .seconds(120)
        quietRekeyInterval = .hours(1)
    }
}
