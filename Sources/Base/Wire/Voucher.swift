public import Identity
public import Primitives

/// A client's signed statement of how much work one stage has done for it in total.
///
/// The total runs on a **tab**: one client process, stage, customer and day. The highest voucher of
/// a tab replaces all others, so losing, repeating or reordering vouchers does no harm.
public struct Voucher: Hashable, Sendable {
    /// What the running total of a voucher is for.
    public struct Tab: Hashable, Sendable {
        /// A random number that tells apart a payer's tabs whose other fields are equal.
        public var serial: UInt64
        /// The ID that work is credited to: the stage's fleet member, or else the stage itself.
        public var payee: NodeID
        public var stage: NodeID
        public var day: CalendarDay
        public var customer: CustomerID

        public init(
            serial: UInt64, payee: NodeID, stage: NodeID, day: CalendarDay, customer: CustomerID
        ) {
            (self.serial, self.payee, self.stage) = (serial, payee, stage)
            (self.day, self.customer) = (day, customer)
        }
    }

    public static let byteCount = tabByteCount + 8 + 64
    /// The largest total of a voucher, so that sums of thousands of them fit in 63 bits.
    public static let milliunitLimit: UInt64 = 1 << 50
    private static let tabByteCount = 32 + 8 + 8 + 32 + 32 + 4 + 8
    private static let purpose = Array("bored voucher".utf8)

    /// The ID that signed a voucher: the client's fleet member, or else the client itself.
    public let payer: NodeID
    public let tab: Tab
    /// A voucher's running total in thousandths of a unit. A unit is 10^9 multiply-adds.
    public let milliunits: UInt64
    public let encoded: [UInt8]
    private let payerKey: PublicKey

    public init(_ tab: Tab, milliunits: UInt64, swarm: SwarmKey, payer keys: NodeKeys) {
        precondition(milliunits <= Self.milliunitLimit)
        (self.tab, self.milliunits, payer, payerKey) = (tab, milliunits, keys.id, keys.signingKey)
        var writer = ByteWriter(reserving: Self.byteCount)
        writer.write(keys.signingKey)
        writer.write(keys.puzzleNonce)
        writer.write(tab.serial)
        writer.write(tab.payee)
        writer.write(tab.stage)
        writer.write(tab.day)
        writer.write(tab.customer.rawValue)
        writer.write(milliunits)
        encoded = writer.bytes + keys.sign(Self.purpose + swarm.digest.bytes + writer.bytes).bytes
    }

    /// Decodes a voucher without verifying its signature.
    public init(decoding bytes: [UInt8]) throws(WireError) {
        guard bytes.count == Self.byteCount else { throw .invalid }
        var reader = ByteReader(bytes)
        payerKey = try reader.read32(PublicKey.self)
        payer = Puzzle.nodeID(of: payerKey, nonce: try reader.readUInt64())
        tab = Tab(
            serial: try reader.readUInt64(), payee: try reader.read32(NodeID.self),
            stage: try reader.read32(NodeID.self), day: try reader.readDay(),
            customer: CustomerID(rawValue: try reader.readUInt64()))
        milliunits = try reader.readUInt64()
        guard milliunits <= Self.milliunitLimit else { throw .overLimit }
        encoded = bytes
    }

    /// A digest that is the same for two vouchers exactly if they have the same payer and tab.
    public var tabID: Digest { Digest.of(Array(encoded.prefix(Self.tabByteCount)), for: .tab) }

    /// Whether a voucher was signed by its payer, for work in this swarm.
    public func isSigned(in swarm: SwarmKey, suite: CryptoSuite = .sodium) -> Bool {
        suite.verify(
            Signature(encoded.suffix(64)),
            of: Self.purpose + swarm.digest.bytes + encoded.dropLast(64), by: payerKey)
    }
}
