import Discovery
import Glibc
import Identity
public import Ledger
public import Platform
import Policies
public import Primitives
import Runtime
import Store
public import Wire

/// What `bored earnings` and the web UI show: a data directory's earnings on a range of days.
public struct EarningsReport {
    public struct CuratedPart {
        public var earnings = Earnings()
        /// The size of the stored layers at the end of a day. A total has the largest.
        public var diskByteCount: UInt64 = 0
    }

    public let directory: String
    public let range: ClosedRange<CalendarDay>
    /// A node's earnings on the days for which its ledger has an entry, oldest first.
    public private(set) var days: [(day: CalendarDay, earnings: Earnings)] = []
    public private(set) var total = Earnings()
    /// The part of those days, and of the total, that went to a curated swarm.
    public private(set) var curatedDays: [CalendarDay: CuratedPart] = [:]
    public private(set) var curatedTotal: CuratedPart?
    public private(set) var electricity: Electricity
    /// What the node's fleet pays, or nil if no fleet has set a rate.
    public private(set) var terms: PaymentTerms?
    public var currency: String? { terms?.currency }
    public private(set) var isInFleet = false
    /// Why the running node can't write its ledger, or nil if it can or none is running.
    public let problem: String?

    /// How many days the web UI's chart of earnings covers.
    private static let chartDayCount = 30

    /// Reads a node's earnings from its data directory, without creating or changing a file.
    ///
    /// - Parameter electricity: Values that replace those that the node was started with.
    public init(
        in directory: String, on range: ClosedRange<CalendarDay>, electricity given: Electricity,
        lockWait: Interval = .seconds(10)
    ) throws(DataError) {
        (self.directory, self.range, electricity) = (directory, range, given)
        try Self.checkAccess(to: directory)
        let files = CuratedSwarmFiles(in: directory)
        try Self.checkAccess(to: files.ledgerPath)
        problem =
            ControlClient(path: directory).askPresence()?.ledgerProblem
            ?? ControlClient(path: files.nodePath).askPresence()?.ledgerProblem
        let ledger = try Ledger.existing(in: directory, lockWait: lockWait)
        let memberships = try Self.membership(in: directory) + (ledger?.memberships() ?? [])
        let terms = memberships.lazy.compactMap {
            DataDirectory.policies(of: $0.fleet, in: directory).terms
        }.first
        (self.terms, isInFleet) = (terms, !memberships.isEmpty)
        let curated = try Ledger.existing(in: files.ledgerPath, lockWait: lockWait)
        let saved = try (ledger ?? curated)?.electricity()
        electricity = Electricity(
            watts: given.watts ?? saved?.watts, price: given.price ?? saved?.price)
        try read(curated, CuratedUsage(in: files.ledgerPath))
        var all =
            try ledger?.earnings(on: range, of: Set(memberships.map(\.member)), terms: terms) ?? [:]
        for (day, part) in curatedDays { all[day, default: Earnings()] += part.earnings }
        days = all.map { (day: $0.key, earnings: $0.value) }.sorted { $0.day < $1.day }
        for (_, earnings) in days { total += earnings }
    }

    private mutating func read(_ ledger: Ledger?, _ usage: CuratedUsage) throws(DataError) {
        let work = try ledger?.earnings(on: range, of: [], terms: nil) ?? [:]
        var sum = CuratedPart()
        for day in Set(work.keys).union(usage.days.keys) where range.contains(day) {
            let part = CuratedPart(
                earnings: work[day] ?? Earnings(),
                diskByteCount: usage.days[day]?.diskByteCount ?? 0)
            curatedDays[day] = part
            sum.earnings += part.earnings
            sum.diskByteCount = max(sum.diskByteCount, part.diskByteCount)
        }
        if !curatedDays.isEmpty { curatedTotal = sum }
    }

    /// The rates that apply on the report's days, and those that are announced.
    public var rates: [PaymentTerms.Rate] {
        let all = terms?.rates ?? []
        let start =
            all.lastIndex { $0.from <= max(range.lowerBound, days.first?.day ?? .first) } ?? 0
        return all.indices.filter {
            $0 == start || $0 > start && all[$0].payout != all[$0 - 1].payout
        }.map { all[$0] }
    }

    /// The operator's changes to past days, without those made before the report's first day.
    public var corrections: [PaymentDetails.Correction] {
        (terms?.details?.corrections ?? []).filter { $0.day >= range.lowerBound }
    }

    /// Reads a node's recent earnings for the web UI's chart. It gives up quickly on a locked
    /// ledger, because other API requests share its thread.
    public static func recent(in directory: String, electricity: Electricity, today: CalendarDay)
        throws(DataError)
        -> EarningsReport
    {
        try EarningsReport(
            in: directory, on: today + (1 - chartDayCount)...today, electricity: electricity,
            lockWait: .milliseconds(250))
    }

    /// Whether this user is denied access to a data directory's ledger.
    public static func isDenied(_ directory: String) -> Bool {
        // The C string outlives the call.
        unsafe access(Ledger.path(in: directory), R_OK) != 0 && errno == EACCES
    }

    private static func checkAccess(to directory: String) throws(DataError) {
        guard isDenied(directory) else { return }
        let remedy = ControlClient(path: directory).refusal.map { " " + $0 } ?? ""
        throw DataError(
            "This user may not read \(Ledger.path(in: directory)). Run the command with sudo."
                + remedy
        )
    }

    /// The fleet membership in a data directory's invite code, if this user can read one.
    private static func membership(in directory: String) -> [LedgerMembership] {
        guard let invitation = DataDirectory.invitation(in: directory),
            let fleet = invitation.swarm.fleet, let certificate = invitation.certificate
        else { return [] }
        return [LedgerMembership(fleet: fleet, member: certificate.member)]
    }
}
