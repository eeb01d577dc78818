public import Identity
public import Primitives
internal import Wire

/// What nodes say to meet through a common peer (Protocol.md, "Reachability").
public enum ChannelMessage: Equatable, Sendable {
    /// To a peer that may have a session with the target: open a channel between us.
    case openChannel(target: NodeID)
    /// To both ends.
    case channelOpened(ChannelEnd)
    /// Keeps the way through a router open.
    case keepAlive
    /// To a peer that strangers reach: send one packet after so many seconds.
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

/// One end of a channel, as its relay tells it.
public struct ChannelEnd: Equatable, Sendable {
    /// Whether the receiver has asked for it.
    public var wasAsked: Bool
    public var number: UInt32
    /// Where the relay sees the other end.
    public var address: PeerAddress
    /// Of the other end.
    public var record: NodeRecord

    public init(wasAsked: Bool, number: UInt32, address: PeerAddress, record: NodeRecord) {
        self.wasAsked = wasAsked
        self.number = number
        self.address = address
        self.record = record
    }
}
