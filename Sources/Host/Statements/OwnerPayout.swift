import Primitives
import Wire

/// What a bank transfers to one owner for a month, for all of that owner's machines. Money is in
/// millionths of the currency.
struct OwnerPayout: Hashable {
    var name: String
    /// One of the owner's machines, which a remainder follows if the owner's name goes out of use.
    /// It is `here` if the owner has only adjustments.
    var member: NodeID
    var machineCount = 0
    var earned: Int128 = 0
    var carriedIn: Int128 = 0
    var payable: Int128 = 0

    /// What is less than the smallest coin, or what the owner owes after an adjustment.
    var carriedOut: Int128 { earned + carriedIn - payable }
}

/// Sums a month's pay and the last month's balances by owner.
struct OwnerPayouts {
    private var owners: [String: OwnerPayout] = [:]

    /// Divides a member's pay among the owners of its days. Its adjustments go to the owner at the
    /// end of the month.
    mutating func add(_ statement: OwnerStatement, style: StatementStyle) {
        let member = statement.member
        var (shares, sum) = ([String: Int128](), Money())
        for line in statement.lines {
            // Rounding the running sum makes the shares add up to the statement's amount.
            let before = sum.micros
            sum += Money(milliunits: line.milliunits, rate: line.payout)
            let name = style.owner(of: member, on: line.voucher.tab.day)
            shares[name, default: 0] += Int128(sum.micros - before)
        }
        for adjustment in statement.adjustments {
            let name = style.owner(of: member, on: statement.month.days.upperBound)
            shares[name, default: 0] += Int128(adjustment.micros)
        }
        for (name, amount) in shares.sorted(by: { $0.key < $1.key }) {
            var payout = owners[name] ?? OwnerPayout(name: name, member: member)
            payout.member = min(payout.member, member)
            payout.machineCount += 1
            payout.earned += amount
            owners[name] = payout
        }
    }

    /// The payouts in order of name.
    func all(after previous: [OwnerPayout], in record: MonthRecord, style: StatementStyle)
        -> [OwnerPayout]
    {
        var owners = owners
        let (named, day) = (style.owners.names, (record.previous ?? record.month).days.upperBound)
        for old in previous where old.carriedOut != 0 {
            // A balance moves only if its name was replaced, and an owner's debt not even then.
            let wasUnowned = [style.names[old.member], old.member.description].contains(old.name)
            let isOwn =
                wasUnowned
                ? style.owners[old.member].contains { $0.owner == nil } : old.carriedOut < 0
            let stays = isOwn || old.member == .here || named.contains(old.name)
            let name = stays ? old.name : style.owner(of: old.member, on: day)
            owners[name, default: OwnerPayout(name: name, member: old.member)].carriedIn +=
                old.carriedOut
        }
        for adjustment in record.adjustments {
            guard let name = adjustment.owner else { continue }
            owners[name, default: OwnerPayout(name: name, member: .here)].earned += Int128(
                adjustment.micros)
        }
        let coin = Coin(of: record.terms.currency).micros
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
