public import Identity
public import Primitives
internal import Wire

/// A NAT traversal message, exchanged with a relay or a home relay (see Protocol.md).
public enum ChannelMessage: Equatable, Sendable {
    /// Asks a peer that may have a session with `target` to open a relay circuit to it.
    case openChannel(target: NodeID)
    /// A relay's notice to both endpoints that it has opened a circuit to forward packets between
    /// them.
    case channelOpened(ChannelEnd)
    /// A keepalive message, which stops the sender's NAT mapping from expiring.
    case keepAlive
    /// Asks a publicly reachable peer to send a NAT timeout probe after this delay.
    case askKnock(seconds: UInt8)

    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        switch MessageKind(rawValue: try reader.readUInt8()) {
        case .openChannel: self = .openChannel(target: try reader.read32(NodeID.self))
        case .channelOpened:
            let wasAsked = try reader.readUInt8()
            guard wasAsked <= 1 else { throw .invalid }
            self = .channelOpened(
                ChannelEnd(
                    wasAsked: wasAsked == 1, number: try reader.readUInt32(),
                    address: try reader.readAddress(), record: try reader.readRecord()))
        case .keepAlive: self = .keepAlive
        case .askKnock: self = .askKnock(seconds: try reader.readUInt8())
        default: throw .invalid
        }
        guard reader.isAtEnd else { throw .trailing }
    }

    public var encoded: [UInt8] {
        var writer = ByteWriter()
        switch self {
        case .openChannel(let target):
            writer.write(MessageKind.openChannel.rawValue)
            writer.write(target)
        case .channelOpened(let end):
            writer.write(MessageKind.channelOpened.rawValue)
            writer.write(UInt8(end.wasAsked ? 1 : 0))
            writer.write(end.number)
            writer.write(end.address)
            writer.write(end.record)
        case .keepAlive: writer.write(MessageKind.keepAlive.rawValue)
        case .askKnock(let seconds):
            writer.write(MessageKind.askKnock.rawValue)
            writer.write(seconds)
        }
        return writer.bytes
    }
}

/// A relay's description of a circuit, as sent to one of its endpoints.
public struct ChannelEnd: Equatable, Sendable {
    /// Whether the recipient of a relay's notice of a new circuit is the endpoint that requested
    /// the circuit.
    public var wasAsked: Bool
    public var number: UInt32
    /// The address of the peer at the other end of a relay circuit, as seen by the relay.
    public var address: PeerAddress
    /// The signed node record of the peer at the other end of a relay circuit.
    public var record: NodeRecord

    public init(wasAsked: Bool, number: UInt32, address: PeerAddress, record: NodeRecord) {
        self.wasAsked = wasAsked
        self.number = number
        self.address = address
        self.record = record
    }
}
