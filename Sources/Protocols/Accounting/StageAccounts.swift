internal import Identity
public import Primitives
public import Wire

/// A stage's side of accounting: counts its work for each request, claims it from the client,
/// checks the client's vouchers, and limits the work that a paying client leaves unsigned.
public struct StageAccounts: Sendable {
    /// A request as a stage knows it: its client, and that client's number for it.
    public struct Request: Hashable, Comparable, Sendable {
        public var client: NodeID
        public var number: UInt64

        public init(client: NodeID, number: UInt64) {
            (self.client, self.number) = (client, number)
        }

        public static func < (one: Request, other: Request) -> Bool {
            (one.client, one.number) < (other.client, other.number)
        }
    }

    /// A stage's work on one request, and how much of it is claimed and signed for.
    private struct Account: Sendable {
        let request: Request
        let seat: Int
        /// The fleet member, or else the node, that signs for a request. Nil for an older client,
        /// which signs nothing.
        let payer: NodeID?
        var meter: WorkMeter
        /// The request's model, if its client pays helpers.
        let groupModel: Digest?
        /// The stage's helpers, including those that have left, and their part of its work.
        var group: GroupClaim?
        var nextStepIndex = 0
        var tokenCount = 0
        var replayedCount = 0
        var claimedTokenCount = 0
        var largestStep = 0
        /// The tokens after which a stage sends its next claim for a request.
        var increment = AccountingSettings.claimTokenCounts.first
        var paid: UInt64 = 0
        /// When a running request's next claim is due, or when an ended request's account closes.
        var deadline = Instant.never

        /// The work that the stage claims for itself.
        var milliunits: UInt64 { meter.milliunits - (group?.milliunits.reduce(0, +) ?? 0) }

        var unsignedTokenCount: Int {
            let all = milliunits
            return all == 0 ? 0 : Int(UInt128(tokenCount) * UInt128(all - paid) / UInt128(all))
        }

        /// Credits helpers with their shares of some work. Returns whether the state of any has
        /// changed.
        mutating func share(_ work: UInt64, among status: GroupStatus) -> Bool {
            var claim =
                group
                ?? GroupClaim(
                    number: request.number, seat: seat, status: GroupStatus(), milliunits: [])
            let states = claim.status.helpers.map(\.state)
            for (index, helper) in claim.status.helpers.enumerated()
            where !status.helpers.contains(where: { $0.node == helper.node }) {
                claim.status.helpers[index].state = .silent
            }
            var left = work
            for helper in status.helpers {
                var index = claim.status.helpers.firstIndex { $0.node == helper.node }
                if index == nil, claim.milliunits.count < GroupStatus.helperCountMaximum {
                    index = claim.milliunits.count
                    claim.status.helpers.append(helper)
                    claim.milliunits.append(0)
                }
                guard let index else { continue }
                let part = min(left, work * UInt64(helper.share) / 1_000)
                (claim.status.helpers[index], left) = (helper, left - part)
                claim.milliunits[index] += part
            }
            claim.status.speedPercent = status.speedPercent
            group = claim
            return claim.status.helpers.map(\.state) != states
        }
    }

    /// The highest total that a stage has seen on a tab, and how much of it has paid for requests.
    private struct Tab: Sendable {
        var total: UInt64
        var spent: UInt64
        var usedAt: Instant
    }

    private let settings: AccountingSettings
    private var running = OrderedTable<Request, Account>()
    /// The accounts of ended requests that await their last voucher, oldest first.
    private var ended: [Account] = []
    private var tabs = OrderedTable<Digest, Tab>()
    /// For each of the fleet's gateways, the tokens of its ended requests that it never signed for.
    private var debts = OrderedTable<NodeID, Int>()
    /// For each client, the work of its tasks that it has not signed for.
    private var unsignedTasks = OrderedTable<NodeID, UInt64>()
    private var forgivenOn = CalendarDay.first
    /// When a stage next has to send a claim or close an account. It may be early.
    public private(set) var nextDeadline = Instant.never

    public init(_ settings: AccountingSettings) { self.settings = settings }

    /// Whether a stage is still waiting for the last voucher of an ended request.
    public var awaitsVouchers: Bool { !ended.isEmpty }

    // MARK: the window

    /// A stage's decision on whether to accept a request, given its fleet's terms of payment.
    public enum Admission: Sendable {
        case accepted
        /// A stage refuses a request because the fleet serves only its gateways.
        case unpaid
        /// A stage refuses a request because its client has too much unsigned work.
        case overdrawn
    }

    /// Decides whether a stage accepts a new request from a fleet member.
    ///
    /// - Parameter signs: Whether the member's client is new enough to sign vouchers.
    public mutating func admission(of member: NodeID, signs: Bool, _ journal: Journal) -> Admission
    {
        guard let terms = journal.terms, member != journal.member.id else { return .accepted }
        guard signs, journal.isGateway(member) else {
            return terms.servesOnlyGateways ? .unpaid : .accepted
        }
        if forgivenOn != journal.today {
            forgivenOn = journal.today
            for debtor in debts.keys { forgive(settings.windowTokenCount, of: debtor) }
        }
        return isOverdrawn(member) ? .overdrawn : .accepted
    }

    private func isOverdrawn(_ payer: NodeID) -> Bool {
        let unsigned = [running.values, ended].joined().reduce(debts[payer] ?? 0) {
            $0 + ($1.payer == payer ? $1.unsignedTokenCount : 0)
        }
        return unsigned >= settings.windowTokenCount
    }

    private mutating func forgive(_ tokenCount: Int, of payer: NodeID) {
        debts[payer] = debts[payer].flatMap { $0 > tokenCount ? $0 - tokenCount : nil }
    }

    // MARK: work

    /// Starts to count a stage's work on a request.
    ///
    /// - Parameter groupModel: The request's model, if its client can pay the stage's helpers.
    public mutating func open(
        _ request: Request, seat: Int, payer: NodeID?, meter: WorkMeter, groupModel: Digest? = nil
    ) {
        running[request] = Account(
            request: request, seat: seat, payer: payer, meter: meter, groupModel: groupModel)
    }

    public func groupModel(of request: Request) -> Digest? { running[request]?.groupModel }

    /// Counts tokens that a stage has processed, and claims its work if enough has accumulated.
    ///
    /// - Parameter group: The helpers that took part, and their shares.
    /// - Returns: False if the stage should end the request, because its client has stopped
    /// signing.
    public mutating func add(
        _ positions: Range<Int>, as pass: WorkMeter.Pass, stepIndex: Int, group: GroupStatus? = nil,
        of request: Request,
        _ journal: inout Journal, at now: Instant, into outgoing: inout MessageQueue
    ) -> Bool {
        guard var account = running[request] else { return true }
        var tally = WorkTally()
        let (before, whole) = (account.milliunits, account.meter.milliunits)
        account.meter.add(positions, as: pass)
        if let group, account.share(account.meter.milliunits - whole, among: group),
            let changed = account.group
        {
            outgoing.send(changed.encoded, to: request.client)
        }
        tally.requestCount = account.tokenCount == 0 ? 1 : 0
        (tally.tokenCount, tally.milliunits) = (
            UInt64(positions.count), account.milliunits - before
        )
        journal.add(tally)
        account.tokenCount += positions.count
        account.largestStep = max(account.largestStep, positions.count)
        if pass == .replay {
            account.replayedCount += positions.count
        } else {
            account.nextStepIndex = stepIndex + 1
        }
        account.deadline = min(account.deadline, now + AccountingSettings.claimInterval)
        if account.tokenCount - account.claimedTokenCount >= account.increment {
            claim(&account, isFinal: false, &journal, into: &outgoing)
            let most = AccountingSettings.claimTokenCounts.most
            account.increment = min(most, account.increment * 3 / 2)
        }
        running[request] = account
        nextDeadline = min(nextDeadline, account.deadline)
        // An honest client can't have signed yet for the steps under way, or for a replay.
        let excused =
            account.increment + (Limits.stepsInFlight + 1) * account.largestStep
            + account.replayedCount
        guard account.unsignedTokenCount > excused, let payer = account.payer,
            journal.isGateway(payer), isOverdrawn(payer)
        else { return true }
        journal.counters.requestsStopped += 1
        return false
    }

    /// Books a task that this node has run for another.
    public mutating func addTask(
        multiplyAddCount: UInt64, tokenCount: Int = 0, for client: NodeID, _ journal: inout Journal
    ) {
        var tally = WorkTally()
        tally.tokenCount = UInt64(tokenCount)
        (tally.requestCount, tally.milliunits) = (1, multiplyAddCount / 1_000_000)
        journal.add(tally)
        if !unsignedTasks.contains(client), unsignedTasks.count == Limits.tabCount {
            unsignedTasks = OrderedTable()
        }
        unsignedTasks[client] = (unsignedTasks[client] ?? 0) &+ tally.milliunits
    }

    private func claim(
        _ account: inout Account, isFinal: Bool, _ journal: inout Journal,
        into outgoing: inout MessageQueue
    ) {
        (account.claimedTokenCount, account.deadline) = (account.tokenCount, .never)
        guard account.payer != nil else { return }
        let claim = Claim(
            number: account.request.number, seat: account.seat,
            nextStepIndex: account.nextStepIndex, milliunits: account.milliunits,
            isFinal: isFinal)
        let client = account.request.client
        if let group = account.group { outgoing.send(group.encoded, to: client) }
        outgoing.send(claim.encode(for: client, keys: journal.keys), to: client)
        journal.counters.claimsSent += 1
    }

    /// Claims the rest of a stage's work on a request that has ended here.
    ///
    /// - Parameter isConnected: Whether the client is still there to receive the claim.
    public mutating func close(
        _ request: Request, isConnected: Bool, _ journal: inout Journal, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        guard var account = running.remove(request), account.payer != nil,
            account.paid < account.milliunits
        else { return }
        if isConnected { claim(&account, isFinal: true, &journal, into: &outgoing) }
        account.deadline = now + AccountingSettings.settlementTime
        nextDeadline = min(nextDeadline, account.deadline)
        if ended.count == Limits.requestAccountCount { writeOff(ended.removeFirst(), journal) }
        ended.append(account)
    }

    private mutating func writeOff(_ account: Account, _ journal: Journal) {
        guard let payer = account.payer, journal.isGateway(payer) else { return }
        // A client can't sign for a replay if the request ends before a result comes of it.
        let count = account.unsignedTokenCount - account.replayedCount
        if count > 0 { debts[payer] = (debts[payer] ?? 0) + count }
    }

    /// Sends the claims that are due, and closes the accounts whose last voucher never came.
    public mutating func fire(
        _ journal: inout Journal, at now: Instant, into outgoing: inout MessageQueue
    ) {
        while let first = ended.first, first.deadline <= now {
            writeOff(ended.removeFirst(), journal)
        }
        nextDeadline = ended.first?.deadline ?? .never
        for var account in running.values {
            if account.deadline <= now {
                claim(&account, isFinal: false, &journal, into: &outgoing)
                running[account.request] = account
            }
            nextDeadline = min(nextDeadline, account.deadline)
        }
    }

    // MARK: vouchers

    /// Handles a voucher from a client, whose fleet member or own ID is `payer`.
    public mutating func receive(
        _ bytes: [UInt8], from client: NodeID, payer: NodeID, _ journal: inout Journal,
        at now: Instant
    ) {
        guard let payment = try? Payment(decoding: bytes), isValid(payment.voucher, payer, journal)
        else {
            journal.counters.rejected += 1
            return
        }
        let request = Request(client: client, number: payment.number)
        var confirmed: UInt64 = 0
        if payment.number == 0, let unsigned = unsignedTasks[client] {
            confirmed = spend(min(unsigned, payment.milliunits), of: payment.voucher, at: now)
            unsignedTasks[client] = unsigned > confirmed ? unsigned - confirmed : nil
        } else if var account = running[request], account.seat == payment.seat {
            confirmed = apply(payment, to: &account, at: now)
            running[request] = account
        } else if let index = ended.firstIndex(where: {
            $0.request == request && $0.seat == payment.seat
        }) {
            var account = ended[index]
            confirmed = apply(payment, to: &account, at: now)
            ended[index] = account
            if account.paid == account.milliunits { ended.remove(at: index) }
        }
        var tally = WorkTally()
        tally.confirmedMilliunits = confirmed
        journal.add(tally)
        // Another member may be a gateway in a policy that has yet to arrive, but must not fill the
        // ledger with nonsense.
        let (voucher, today) = (payment.voucher, journal.today)
        let isPlausible =
            confirmed > 0 && voucher.milliunits <= Limits.unpaidVoucherMilliunits
            && (today + -1...today + 1).contains(voucher.tab.day)
        if isPlausible || journal.isGateway(payer) { journal.keep(voucher) }
    }

    private func isValid(_ voucher: Voucher, _ payer: NodeID, _ journal: Journal) -> Bool {
        let tab = voucher.tab
        // A gateway could otherwise sign for a day on which the fleet pays nothing.
        let isPaid = !journal.isGateway(payer) || journal.terms?.rate(of: payer, on: tab.day) != nil
        return voucher.payer == payer && tab.payee == journal.member.id
            && tab.stage == journal.keys.id
            && isPaid && voucher.isSigned(in: journal.swarm, suite: journal.keys.suite)
    }

    /// Counts as much of a request's work as signed for as its voucher's total has room for, and
    /// returns that amount.
    private mutating func apply(_ payment: Payment, to account: inout Account, at now: Instant)
        -> UInt64
    {
        let due = max(account.paid, min(payment.milliunits, account.milliunits)) - account.paid
        let amount = spend(due, of: payment.voucher, at: now)
        let unsigned = account.unsignedTokenCount
        account.paid += amount
        let signed = unsigned - account.unsignedTokenCount
        forgive(signed / AccountingSettings.signedTokensPerForgivenToken, of: payment.voucher.payer)
        return amount
    }

    /// Takes up to `due` from the part of a voucher's total that no other work has used.
    private mutating func spend(_ due: UInt64, of voucher: Voucher, at now: Instant) -> UInt64 {
        let (id, total) = (voucher.tabID, voucher.milliunits)
        if !tabs.contains(id), tabs.count == Limits.tabCount {
            let oldest = tabs.values.indices.min { tabs.values[$0].usedAt < tabs.values[$1].usedAt }
            _ = oldest.map { tabs.remove(tabs.keys[$0]) }
        }
        // A tab that is new here may have been paid on before this node restarted.
        var tab = tabs[id] ?? Tab(total: total, spent: total - min(total, due), usedAt: now)
        tab.total = max(tab.total, total)
        let amount = min(due, tab.total - tab.spent)
        (tab.spent, tab.usedAt) = (tab.spent + amount, now)
        tabs[id] = tab
        return amount
    }
}
