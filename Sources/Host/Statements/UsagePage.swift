public import Identity
import Primitives
public import Wire

/// Some of the tokens that an API server has served, signed by that server's fleet member.
public struct UsagePage: Hashable, Sendable {
    private static let purpose = Array("bored usage".utf8)
    /// A page ends with the row that reaches this size, so that it fits in a record of an export.
    private static let filledByteCount = 2_048

    let gateway: NodeID
    /// When the page was signed, in Unix seconds.
    let seconds: UInt64
    let rows: [UsageRow]
    let encoded: [UInt8]
    private let gatewayKey: PublicKey

    /// Signs some rows. Without any, one empty page still shows when the gateway was asked.
    public static func pages(
        of rows: [UsageRow], seconds: UInt64, fleet: Fleet, gateway keys: NodeKeys
    ) -> [UsagePage] {
        var (groups, byteCount) = ([[UsageRow]()], 0)
        for row in rows {
            if byteCount >= filledByteCount { groups.append([]); byteCount = 0 }
            groups[groups.count - 1].append(row)
            byteCount += row.encoded.count
        }
        return groups.map { UsagePage($0, seconds: seconds, fleet: fleet, gateway: keys) }
    }

    private init(_ rows: [UsageRow], seconds: UInt64, fleet: Fleet, gateway keys: NodeKeys) {
        (self.rows, self.seconds, gateway, gatewayKey) = (rows, seconds, keys.id, keys.signingKey)
        var writer = ByteWriter()
        writer.write(keys.signingKey)
        writer.write(keys.puzzleNonce)
        writer.write(seconds)
        writer.writeVarint(rows.count)
        for row in rows { writer.write(row.encoded) }
        encoded = writer.bytes + keys.sign(Self.purpose + fleet.key.bytes + writer.bytes).bytes
    }

    /// Decodes a page without verifying its signature.
    init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        gatewayKey = try reader.read32(PublicKey.self)
        gateway = Puzzle.nodeID(of: gatewayKey, nonce: try reader.readUInt64())
        seconds = try reader.readUInt64()
        rows = try reader.readList(UsageRow.init(from:))
        guard reader.remaining == 64 else { throw .invalid }
        encoded = bytes
    }

    func isSigned(in fleet: Fleet) -> Bool {
        CryptoSuite.sodium.verify(
            Signature(encoded.suffix(64)),
            of: Self.purpose + fleet.key.bytes + encoded.dropLast(64), by: gatewayKey)
    }
}

extension ByteReader {
    /// Reads a count, and as many elements.
    mutating func readList<Element>(_ read: (inout ByteReader) throws(WireError) -> Element)
        throws(WireError) -> [Element]
    {
        var list: [Element] = []
        for _ in 0..<(try readCount(limit: remaining)) { list.append(try read(&self)) }
        return list
    }
}
