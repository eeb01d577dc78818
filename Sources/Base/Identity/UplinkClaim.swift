internal import Primitives

/// What a node has measured about its uplink, as its record says (Protocol.md, "Uplink"). Both
/// values are rounded to what one byte holds.
public struct UplinkClaim: Hashable, Sendable {
    private let rateCode: UInt8
    private let lossCode: UInt8

    public init(bytesPerSecond: Int, lossPerMillion: Int?) {
        // Three bits of mantissa: steps of at most an eighth.
        let rate = min(max(bytesPerSecond, 16), 15 << 31)
        let exponent = Int.bitWidth - 4 - rate.leadingZeroBitCount
        rateCode = UInt8(8 * exponent + (rate >> exponent) - 8)
        lossCode = lossPerMillion.map { UInt8(clamping: 1 + ($0 + 500) / 1_000) } ?? 0
    }

    public var bytesPerSecond: Int { (8 + Int(rateCode % 8)) << Int(rateCode / 8) }
    /// Of all paths that cross the uplink, end to end; nil if too little was sent to tell.
    public var lossPerMillion: Int? { lossCode == 0 ? nil : (Int(lossCode) - 1) * 1_000 }

    /// Nil if the extension ends before these two bytes.
    init?(from reader: inout ByteReader) {
        guard let rate = try? reader.readUInt8(), let loss = try? reader.readUInt8() else {
            return nil
        }
        (rateCode, lossCode) = (rate, loss)
    }

    var encoded: [UInt8] { [rateCode, lossCode] }
}
