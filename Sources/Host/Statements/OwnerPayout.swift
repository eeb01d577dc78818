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
    /// One of the owner's machines, which a remainder follows if the owner's name goes out of use.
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
        style: StatementStyle
    ) -> [OwnerPayout] {
        var owners: [String: OwnerPayout] = [:]
        for (member, amount) in earned.sorted(by: { $0.key < $1.key }) {
            let name = style.owner(of: member)
            var payout = owners[name] ?? OwnerPayout(name: name, member: member)
            payout.machineCount += 1
            payout.earned += amount
            owners[name] = payout
        }
        let named = Set(style.owners.values)
        for old in previous where old.carriedOut != 0 {
            // A machine's buyer doesn't take over the seller's debt.
            let wasUnowned = [style.names[old.member], old.member.description].contains(old.name)
            let stays = named.contains(old.name) || old.carriedOut < 0 && !wasUnowned
            let name = stays ? old.name : style.owner(of: old.member)
            owners[name, default: OwnerPayout(name: name, member: old.member)].carriedIn +=
                old.carriedOut
        }
        let coin: Int128 = decimalCount(of: currency) == 0 ? 1_000_000 : 10_000
        for (name, payout) in owners.sorted(by: { $0.key < $1.key }) {
            owners[name]?.payable = max(0, payout.earned + payout.carriedIn) / coin * coin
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
