public import Identity
public import Primitives

/// What a node may choose about its sessions; the wire's own constants are in `ProtocolConstants`.
public struct SessionSettings: Sendable {
    public var swarm: SwarmKey
    /// Nil in a swarm that anybody may join.
    public var door: FleetAdmission?
    /// Leading zero bits that a peer's id must show.
    public var puzzleBitCount: Int
    /// A session that carried nothing for so long is closed.
    public var idleTimeout: Interval
    /// A peer that leaves packets unacknowledged for so long, and for 4 PTO, is lost.
    public var lossTimeout: Interval
    /// Waits after each of the tries of a handshake; the last one ends it.
    public var handshakeWaits: [Interval]
    /// Waits after each of the tries of an inquiry; the last one ends it.
    public var inquiryWaits: [Interval]
    /// Handshakes in a second above which cookies are asked for.
    public var handshakesBeforeCookies: Int
    /// Sessions held at once; at the limit the least recently used idle one is closed.
    public var sessionCount: Int
    /// Bytes of all peers' unfinished messages, and as many of those on their way out.
    public var bufferByteLimit = Limits.reassemblyByteCountOfAll
    /// Age at which a session that carried a megabyte gets new keys.
    public var rekeyInterval: Interval
    /// Age at which any session gets new keys.
    public var quietRekeyInterval: Interval

    /// Routers forget a way that nothing used for so long: 30 s at the worst.
    public static let mappingLifetime = Interval.seconds(29)
    /// How long a session that a request needs outlasts its peer's silence.
    static let outageTimeout = Interval.seconds(60)
    /// Keys that were replaced still open packets for so long.
    static let oldKeyLifetime = Interval.seconds(30)
    /// After so long without an acknowledgement a peer may be at another address.
    static let stallTime = Interval.milliseconds(400)
    /// The least wait after a try through a relay.
    static let relayedHandshakeWait = Interval.milliseconds(750)
    /// A channel that carried nothing for so long gives way to others.
    static let relayedChannelRest = Interval.seconds(3)
    /// Packets that a relay passes on at once in each direction of a channel, and then one each so
    /// long: some 600 kB a second.
    static let relayPace = (burst: 1_024, interval: Interval.milliseconds(2))
    /// The same for all channels together: some 2.4 MB a second.
    static let relayPaceOfAll = (burst: 4_096, interval: Interval.microseconds(500))
    /// The same while this node's own activations keep its uplink busy: some 30 kB a second.
    static let yieldingRelayPace = (burst: 32, interval: Interval.milliseconds(40))
    /// The same of a node that doesn't volunteer: enough for two peers to meet.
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
