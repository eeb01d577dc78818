public import Identity
public import Primitives

/// A node's local session settings. Constants that peers must share are in `ProtocolConstants`.
public struct SessionSettings: Sendable {
    public var swarm: SwarmKey
    /// Fleet admission control; nil in an open swarm.
    public var door: FleetAdmission?
    /// The proof-of-work difficulty for peer IDs, in leading zero bits.
    public var puzzleBitCount: Int
    /// A session that is idle for this long is closed.
    public var idleTimeout: Interval
    /// A peer is lost once it has left packets unacknowledged for this long, and for at least 4
    /// PTO.
    public var lossTimeout: Interval
    /// The timeout of each handshake attempt. The handshake fails after the last one.
    public var handshakeWaits: [Interval]
    /// The timeout of each inquiry attempt. The inquiry fails after the last one.
    public var inquiryWaits: [Interval]
    /// The number of handshakes per second above which cookies are required.
    public var handshakesBeforeCookies: Int
    /// The maximum number of sessions. At the limit, the least recently used idle one is closed.
    public var sessionCount: Int
    /// The byte limit for all incomplete incoming messages, and separately for all outgoing ones.
    public var bufferByteLimit = Limits.reassemblyByteCountOfAll
    /// The key age at which a session that has carried a megabyte rekeys.
    public var rekeyInterval: Interval
    /// The key age at which any session rekeys.
    public var quietRekeyInterval: Interval

    /// How long an idle NAT mapping is assumed to last. The shortest NAT timeouts are 30 s.
    public static let mappingLifetime = Interval.seconds(29)
    /// How long a session that a request needs survives without hearing from its peer.
    static let outageTimeout = Interval.seconds(60)
    /// How long replaced keys can still decrypt packets.
    static let oldKeyLifetime = Interval.seconds(30)
    /// After this long without an acknowledgement, the peer may have changed its address.
    static let stallTime = Interval.milliseconds(400)
    /// The minimum timeout for a handshake attempt through a relay.
    static let relayedHandshakeWait = Interval.milliseconds(750)
    /// A circuit that has been idle for this long can be evicted.
    static let relayedChannelRest = Interval.seconds(3)
    /// The relay rate limit for each direction of a circuit, as a burst of packets and the interval
    /// between further ones: about 600 kB/s.
    static let relayPace = (burst: 1_024, interval: Interval.milliseconds(2))
    /// The limit for all circuits together: about 2.4 MB/s.
    static let relayPaceOfAll = (burst: 4_096, interval: Interval.microseconds(500))
    /// The limit while this node's own activations keep its uplink busy: about 30 kB/s.
    static let yieldingRelayPace = (burst: 32, interval: Interval.milliseconds(40))
    /// The limit per circuit on a node that is not a volunteer relay: enough for hole punching.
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
