internal import Primitives

/// The uplink rate and packet loss that a node measured and reports in its record. Each value is
/// rounded to fit one byte. Protocol.md specifies the format.
public struct UplinkClaim: Hashable, Sendable {
    private let rateCode: UInt8
    private let lossCode: UInt8

    public init(bytesPerSecond: Int, lossPerMillion: Int?) {
        // A three-bit mantissa gives steps of at most one eighth.
        let rate = min(max(bytesPerSecond, 16), 14 << 31)
        let exponent = Int.bitWidth - 4 - rate.leadingZeroBitCount
        rateCode = UInt8(8 * exponent + (rate >> exponent) - 8)
        lossCode = lossPerMillion.map { UInt8(clamping: 1 + ($0 + 500) / 1_000) } ?? 0
    }

    /// The uplink field of a node that has not measured its uplink, but has later fields to send.
    static let unmeasured: [UInt8] = [255, 0]

    public var bytesPerSecond: Int { (8 + Int(rateCode % 8)) << Int(rateCode / 8) }
    /// A node's end-to-end packet loss over all paths that use its uplink, in parts per million, or
    /// nil if there was too little traffic to measure it.
    public var lossPerMillion: Int? { lossCode == 0 ? nil : (Int(lossCode) - 1) * 1_000 }

    /// Decodes the two bytes of a node record that give its uplink rate and packet loss. Returns
    /// nil if they are absent, or say that the node has not measured its uplink.
    init?(from reader: inout ByteReader) {
        guard let rate = try? reader.readUInt8(), let loss = try? reader.readUInt8(),
            rate != Self.unmeasured[0]
        else { return nil }
        (rateCode, lossCode) = (rate, loss)
    }

    var encoded: [UInt8] { [rateCode, lossCode] }
}
