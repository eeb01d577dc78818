import Discovery
import Glibc
import Identity
import Ledger
import Platform
import Primitives
import Runtime
import Store
import Wire

/// What `bored earnings` and the web UI show: a data directory's earnings on a range of days.
struct EarningsReport {
    let folder: String
    let range: ClosedRange<CalendarDay>
    /// A node's earnings on the days for which its ledger has an entry, oldest first.
    private(set) var days: [(day: CalendarDay, earnings: Earnings)] = []
    private(set) var total = Earnings()
    private(set) var electricity: Electricity
    /// The currency that the node's fleet pays in, or nil if no fleet has set a rate.
    private(set) var currency: String?
    private(set) var isInFleet = false
    /// Why the running node can't write its ledger, or nil if it can or none is running.
    let problem: String?

    /// How many days the web UI's chart of earnings covers.
    private static let chartDayCount = 30

    /// Reads a node's earnings from its data directory, without creating or changing a file.
    ///
    /// - Parameter electricity: Values that replace those that the node was started with.
    init(
        in folder: String, on range: ClosedRange<CalendarDay>, electricity given: Electricity,
        lockWait: Interval = .seconds(10)
    ) throws(DataError) {
        (self.folder, self.range, electricity) = (folder, range, given)
        try Self.checkAccess(to: folder)
        problem = ControlClient(path: folder).askPresence()?.ledgerProblem
        let ledger = try Ledger.existing(in: folder, lockWait: lockWait)
        let memberships = try Self.membership(in: folder) + (ledger?.memberships() ?? [])
        let terms = memberships.lazy.compactMap { DataDirectory.policy(of: $0.fleet, in: folder) }
            .first?.payment
        (currency, isInFleet) = (terms?.currency, !memberships.isEmpty)
        guard let ledger else { return }
        let saved = try ledger.electricity()
        electricity = Electricity(
            watts: given.watts ?? saved.watts, price: given.price ?? saved.price)
        days = try ledger.earnings(on: range, of: Set(memberships.map(\.member)), terms: terms)
            .map { (day: $0.key, earnings: $0.value) }.sorted { $0.day < $1.day }
        for (_, earnings) in days { total += earnings }
    }

    /// Reads a node's recent earnings for the web UI's chart. It gives up quickly on a locked
    /// ledger, because other API requests share its thread.
    static func recent(in folder: String, electricity: Electricity) throws(DataError)
        -> EarningsReport
    {
        let today = CalendarDay(unixSeconds: WallTime.now().seconds)
        return try EarningsReport(
            in: folder, on: today + (1 - chartDayCount)...today, electricity: electricity,
            lockWait: .milliseconds(250))
    }

    /// Whether this user is denied access to a data directory's ledger.
    static func isDenied(_ folder: String) -> Bool {
        // The C string outlives the call.
        unsafe access(Ledger.path(in: folder), R_OK) != 0 && errno == EACCES
    }

    private static func checkAccess(to folder: String) throws(DataError) {
        guard isDenied(folder) else { return }
        let remedy = ControlClient(path: folder).refusal.map { " " + $0 } ?? ""
        throw DataError(
            "This user may not read \(Ledger.path(in: folder)). Run the command with sudo." + remedy
        )
    }

    /// The fleet membership in a data directory's invite code, if this user can read one.
    private static func membership(in folder: String) -> [LedgerMembership] {
        guard let bytes = try? FileBytes.read(DataDirectory.invitationPath(in: folder)),
            let invitation = try? Invitation(in: String(decoding: bytes, as: UTF8.self)),
            let fleet = Fleet(swarm: invitation.swarm), let certificate = invitation.certificate
        else { return [] }
        return [LedgerMembership(fleet: fleet, member: certificate.member)]
    }
}

extension Diagnosis {
    /// Checks for `bored doctor` that a data directory's ledger can be read and written. A ledger
    /// that works, or that this user may not see, gives no finding.
    static func ledger(in folder: String) -> Finding? {
        guard !EarningsReport.isDenied(folder) else { return nil }
        let report = try? EarningsReport(
            in: folder, on: .last ... .last, electricity: Electricity())
        guard report == nil || report?.problem != nil else { return nil }
        return Finding(
            "ledger", .fault, "Damaged, locked or not writable, so work is not being recorded.",
            "Run bored earnings to see the exact error.")
    }
}
