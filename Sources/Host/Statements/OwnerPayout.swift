import Primitives

/// What a bank transfers to one owner for a month, for all of that owner's machines. Money is in
/// millionths of the currency.
struct OwnerPayout: Hashable {
    /// The currencies whose smallest coin is a whole unit (ISO 4217). Others are paid in
    /// hundredths.
    private static let wholeCurrencies: Set = [
        "BIF", "CLP", "DJF", "GNF", "ISK", "JPY", "KMF", "KRW", "PYG", "RWF", "UGX", "VND", "VUV",
        "XAF", "XOF", "XPF",
    ]

    var name: String
    /// The member that holds the balance until next month, since owners can be renamed.
    var member: NodeID
    var machineCount = 0
    var earned: Int128 = 0
    var carriedIn: Int128 = 0
    var payable: Int128 = 0

    /// What is less than the smallest coin, or what the owner owes after an adjustment.
    var carriedOut: Int128 { earned + carriedIn - payable }

    static func decimalCount(of currency: String) -> Int {
        wholeCurrencies.contains(currency) ? 0 : 2
    }

    /// Sums the members' pay and last month's balances by owner, in order of name.
    static func all(
        earned: [NodeID: Int128], after previous: [OwnerPayout], currency: String,
        owner: (NodeID) -> String
    ) -> [OwnerPayout] {
        let carried = Dictionary(previous.map { ($0.member, $0.carriedOut) }, uniquingKeysWith: +)
            .filter { $1 != 0 }
        var owners: [String: OwnerPayout] = [:]
        for member in Set(earned.keys).union(carried.keys).sorted() {
            let name = owner(member)
            var payout = owners[name] ?? OwnerPayout(name: name, member: member)
            payout.machineCount += earned[member] == nil ? 0 : 1
            payout.earned += earned[member] ?? 0
            payout.carriedIn += carried[member] ?? 0
            let coin: Int128 = decimalCount(of: currency) == 0 ? 1_000_000 : 10_000
            payout.payable = max(0, payout.earned + payout.carriedIn) / coin * coin
            owners[name] = payout
        }
        return owners.values.sorted { $0.name < $1.name }
    }
}

extension OwnerPayout {
    init(from reader: inout ByteReader) throws(WireError) {
        self.init(
            name: try reader.readString(limit: reader.remaining),
            member: try reader.read32(NodeID.self),
            machineCount: try reader.readCount(limit: .max), earned: try reader.readInt128(),
            carriedIn: try reader.readInt128(), payable: try reader.readInt128())
    }

    var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.writeString(name)
        writer.write(member)
        writer.writeVarint(machineCount)
        for amount in [earned, carriedIn, payable] { writer.write(int128: amount) }
        return writer.bytes
    }
}
