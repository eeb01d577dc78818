public import Primitives

/// The network adapter through which a fleet may wake one of its computers with Wake-on-LAN.
public struct WakeTarget: Hashable, Sendable {
    public static let macAddressByteCount = 6

    public let macAddress: [UInt8]
    /// The adapter's IPv4 address, which tells other computers whether they share its subnet.
    public let host: PeerAddress

    public init(macAddress: [UInt8], host: PeerAddress) {
        precondition(macAddress.count == Self.macAddressByteCount)
        (self.macAddress, self.host) = (macAddress, host)
    }

    init(from reader: inout ByteReader) throws(WireError) {
        macAddress = try reader.readBytes(Self.macAddressByteCount)
        let bytes = try reader.readBytes(4)
        host = PeerAddress(bytes[0], bytes[1], bytes[2], bytes[3], port: 0)
    }

    func write(into writer: inout ByteWriter) {
        writer.write(macAddress)
        writer.write([24, 16, 8, 0].map { UInt8(truncatingIfNeeded: host.low >> $0) })
    }
}
