public import Primitives
internal import Wire

/// The rate, packet loss and round-trip time of the network path from one node of a chain to the
/// next, as measured by the sender. They are informational only.
public struct HopReport: Hashable, Sendable {
    public var request: RequestID
    public var from: NodeID
    public var to: NodeID
    /// The measured rate of the network path between two nodes of a chain; nil if too little was
    /// sent to measure it.
    public var bytesPerSecond: Int?
    public var lossPerMillion: Int
    public var roundTrip: Interval

    init(_ request: RequestID, from: NodeID, to: NodeID, path: PathStatus) {
        (self.request, self.from, self.to) = (request, from, to)
        bytesPerSecond = path.bytesPerSecond
        lossPerMillion = path.lossPerMillion
        roundTrip = path.roundTrip
    }

    func encode() -> [UInt8] {
        var writer = ByteWriter(reserving: 96)
        writer.write(MessageKind.hopReport.rawValue)
        request.write(into: &writer)
        writer.write(to)
        writer.writeVarint(min(bytesPerSecond ?? 0, 1 << 40))
        writer.writeVarint(lossPerMillion)
        writer.writeVarint(min(roundTrip.microseconds, 1 << 32))
        return writer.bytes
    }

    init(from reader: inout ByteReader, sender: NodeID) throws(WireError) {
        request = try RequestID(from: &reader)
        (from, to) = (sender, try reader.read32(NodeID.self))
        let rate = try reader.readCount(limit: 1 << 40)
        bytesPerSecond = rate > 0 ? rate : nil
        lossPerMillion = try reader.readCount(limit: 1_000_000)
        roundTrip = .microseconds(try reader.readCount(limit: 1 << 32))
        try reader.finish()
    }
}
