import Accounting
import Identity
import Ledger
import Platform
import Primitives
import Synchronization
import Wire

/// A temporary data directory, the members of a fleet, and the log of the directory's ledger.
final class LedgerFixture {
    static let day = CalendarDay(number: 20_850)
    static let (gateway, owner, other) = (keys(1), keys(2), keys(3))
    /// A fleet's terms that pay 2 per million units, and 3 from the day after `day`.
    static let terms = PaymentTerms(
        currency: "EUR",
        rates: [
            .init(from: .first, price: 4_000_000, payout: 2_000_000),
            .init(from: day + 1, price: 4_000_000, payout: 3_000_000),
        ], gateways: [.init(member: gateway.id)])

    let folder: String
    private let place: TemporaryDirectory
    private let lines = Lines()

    private final class Lines: Sendable {
        let all = Mutex<[String]>([])
    }

    init() throws {
        let place = try TemporaryDirectory(prefix: "bored-ledger")
        folder = place.path
        self.place = place
    }

    var path: String { Ledger.path(in: folder) }
    var log: [String] { lines.all.withLock { $0 } }

    private static func keys(_ seed: UInt8) -> NodeKeys {
        NodeKeys.make(entropy: Array(repeating: seed, count: 64), puzzleBitCount: 0)
    }

    static func voucher(
        _ milliunits: UInt64, tab: UInt64 = 0, on day: CalendarDay = day,
        from payer: NodeKeys = gateway, to payee: NodeKeys = owner
    ) -> Voucher {
        Voucher(
            .init(serial: tab, payee: payee.id, stage: payee.id, day: day, customer: .owner),
            milliunits: milliunits, swarm: SwarmKey(name: "test"), payer: payer)
    }

    static func sums(tokens: UInt64) -> DailySums {
        var sums = DailySums()
        sums.work.tokenCount = tokens
        return sums
    }

    /// A ledger writer for the node of the fleet member `owner`.
    func writer(voucherLimit: Int = 100) -> LedgerWriter {
        var node = NodeProfile()
        node.membership = .init(fleet: Fleet(key: Self.other.signingKey), member: Self.owner.id)
        return LedgerWriter(in: folder, node: node, voucherLimit: voucherLimit) { [lines] line in
            lines.all.withLock { $0.append(line) }
        }
    }

    func earnings() throws -> [CalendarDay: Earnings] {
        try Ledger.existing(in: folder)?
            .earnings(on: .first ... .last, of: [Self.owner.id], terms: Self.terms) ?? [:]
    }

    func vouchers() throws -> [Voucher] {
        try Ledger(in: folder).vouchers(of: .first ... .last, limit: 1_000)
    }
}
