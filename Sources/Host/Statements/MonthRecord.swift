import Identity
import Platform
import Primitives
import Wire

/// What a month's statement has decided, apart from the members' own statements. Together they let
/// restored books learn what was issued (Protocol.md, "Collection").
struct MonthRecord: Hashable {
    /// The second version adds adjustments for owners, and the third batch prices.
    private static let format = SignedFile(
        magic: "bored month", versions: 1...3, name: "month's record")

    var month: BillingMonth
    var terms: PaymentTerms
    /// The month that was closed last before this one.
    var previous: BillingMonth?
    var statementCount = 0
    var unpaid: [UnpaidWork] = []
    /// Nil for a month that an earlier release has closed.
    var owners: [OwnerPayout]?
    var adjustments: [Adjustment] = []
    var usage: [UsageEntry] = []

    var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(month.days.lowerBound)
        terms.write(to: &writer)
        (terms.details ?? PaymentDetails()).write(to: &writer)
        writer.write((previous ?? month).days.lowerBound)
        writer.writeVarint(statementCount)
        for list in [
            unpaid.map(\.encoded), (owners ?? []).map(\.encoded), adjustments.map(\.encoded),
            usage.map(\.encoded),
        ] {
            writer.writeVarint(list.count)
            writer.write(list.joined())
        }
        terms.details?.writeBatchPrices(to: &writer)
        return writer.bytes
    }

    func signed(by signer: any FleetSigner, of fleet: Fleet) -> [UInt8] {
        var version: UInt8 = adjustments.contains { $0.owner != nil } ? 2 : 1
        if terms.details?.hasBatchPrices == true { version = 3 }
        return Self.format.signed(encoded, version: version, by: signer, of: fleet)
    }
}

extension MonthRecord {
    init(from reader: inout ByteReader) throws(WireError) {
        self.init(
            month: BillingMonth(containing: try reader.readDay()),
            terms: try PaymentTerms(from: &reader))
        terms.details = try PaymentDetails(from: &reader)
        let before = BillingMonth(containing: try reader.readDay())
        (previous, statementCount) = (
            before < month ? before : nil, try reader.readCount(limit: .max)
        )
        unpaid = try reader.readList(UnpaidWork.init(from:))
        owners = try reader.readList(OwnerPayout.init(from:))
        adjustments = try reader.readList(Adjustment.init(from:))
        usage = try reader.readList(UsageEntry.init(from:))
        try terms.details?.readBatchPrices(from: &reader)
        try reader.finish()
    }

    /// Reads a record from a file, and throws unless it was signed for this fleet.
    init(at path: String, of fleet: Fleet) throws(DataError) {
        self = try Self.format.read(path, of: fleet) { reader, _ throws(WireError) in
            try MonthRecord(from: &reader)
        }
    }
}

extension ByteReader {
    /// Reads a signed number of at most 100 bits, so that sums can't overflow.
    mutating func readInt128() throws(WireError) -> Int128 {
        let number = Int128(Int64(bitPattern: try readUInt64())) << 64 | Int128(try readUInt64())
        guard number.magnitude < 1 << 100 else { throw .overLimit }
        return number
    }
}

extension ByteWriter {
    mutating func write(int128 number: Int128) {
        write(UInt64(truncatingIfNeeded: number >> 64))
        write(UInt64(truncatingIfNeeded: number))
    }
}
