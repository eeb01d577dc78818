public import Identity
public import Primitives
public import Wire

/// A client's side of accounting: counts the steps that came back from each stage of its requests,
/// and signs vouchers for the stages' claims, but never for more than its own count.
public struct ClientAccounts: Sendable {
    /// A stage of one of a client's requests, and the point at which it joined the request.
    public struct Stage: Sendable {
        /// The number that identifies a stage within its request.
        public var seat: Int
        public var record: NodeRecord
        /// The fleet member, or else the node, that a stage's work is credited to. Nil until
        /// the client has a session with the stage.
        public var payee: NodeID?
        public var layers: LayerRange
        public var firstStepIndex: Int
        /// The number of tokens that a replacement stage has to replay, or nil for a stage that got
        /// its KV cache by migration.
        public var replayCount: Int?

        public init(
            seat: Int, record: NodeRecord, payee: NodeID?, layers: LayerRange, firstStepIndex: Int,
            replayCount: Int?
        ) {
            (self.seat, self.record, self.payee, self.layers) = (seat, record, payee, layers)
            (self.firstStepIndex, self.replayCount) = (firstStepIndex, replayCount)
        }
    }

    /// A client's count of one stage's work on a request, and what the stage has claimed and got.
    private struct Seat: Sendable {
        var stage: Stage
        var meter: WorkMeter
        /// The indices of the steps that a stage may still be paid for. The range ends when the
        /// stage leaves the chain.
        var uncounted: Range<Int>
        /// Whether a result has come back that a stage must have contributed to.
        var hasDelivered = false
        var claims: [Claim] = []
        var paid: UInt64 = 0
        var hasFinalClaim = false
        /// What a stage has last said about its helpers, and what each of those has been paid.
        var group: GroupClaim?
        var paidHelpers = OrderedTable<NodeID, UInt64>()

        /// The work that the client has seen and not signed for.
        var unpaid: UInt64 { meter.milliunits - paidHelpers.values.reduce(paid, +) }
    }

    private struct Account: Sendable {
        let customer: CustomerID
        let layers: [LayerWork]
        var seats = OrderedTable<Int, Seat>()
        /// The latest steps of a request that came back from its chain, in order, each with the
        /// seat that must have had it in its prefix cache.
        var steps: [(index: Int, positions: Range<Int>, cachingSeat: Int?)] = []
        /// When a client forgets the account of an ended request.
        var deadline = Instant.never

        var nextStepIndex: Int { steps.last.map { $0.index + 1 } ?? 0 }
    }

    private struct TabKey: Comparable, Sendable {
        var stage: NodeID
        var customer: CustomerID

        static func < (one: TabKey, other: TabKey) -> Bool {
            (one.stage, one.customer) < (other.stage, other.customer)
        }
    }

    private var accounts = OrderedTable<UInt64, Account>()
    /// The newest voucher that a client has signed for each stage and customer.
    private var tabs = OrderedTable<TabKey, (voucher: Voucher, signedAt: Instant)>()
    /// What each node has been paid lately.
    public private(set) var recentPay = RecentPay()
    private var random: SeededRandom
    /// When a client next forgets the account of an ended request. It may be early.
    public private(set) var nextDeadline = Instant.never

    public init(seed: UInt64) { random = SeededRandom(seed: seed) }

    public func isOpen(_ number: UInt64) -> Bool { accounts.contains(number) }

    /// Whether a stage of an ended request has yet to claim work that the client saw it do.
    public var awaitsClaims: Bool {
        accounts.values.contains { account in
            account.deadline != .never
                && account.seats.values.contains {
                    $0.uncounted.upperBound == .max && !$0.hasFinalClaim
                        && $0.unpaid > 0
                }
        }
    }

    // MARK: requests

    /// Starts a client's count of the work on a request, given the work of each of its model's
    /// layers.
    public mutating func open(_ number: UInt64, customer: CustomerID, layers: [LayerWork]) {
        if accounts.count == Limits.requestAccountCount {
            let oldest = accounts.values.firstIndex { $0.deadline != .never } ?? 0
            accounts[accounts.keys[oldest]] = nil
        }
        accounts[number] = Account(customer: customer, layers: layers)
    }

    /// Tells a client's accounts which stages make up a request's chain now.
    public mutating func setChain(_ stages: [Stage], of number: UInt64) {
        accounts.update(number) { account in
            for index in account.seats.values.indices {
                let seat = account.seats.values[index]
                guard seat.uncounted.upperBound == .max,
                    !stages.contains(where: { $0.seat == seat.stage.seat })
                else { continue }
                // A stage that migrated has computed every step before its successor's first.
                let successor = stages.first {
                    $0.replayCount == nil && $0.layers == seat.stage.layers
                }
                let end = max(successor?.firstStepIndex ?? 0, seat.uncounted.lowerBound)
                account.seats.update(at: index) { seat in
                    seat.uncounted = seat.uncounted.lowerBound..<end
                    if successor != nil, seat.stage.replayCount == 0 { seat.hasDelivered = true }
                }
            }
            for stage in stages {
                account.seats.update(stage.seat) { $0.stage.payee = $0.stage.payee ?? stage.payee }
                guard !account.seats.contains(stage.seat),
                    stage.record.flags.contains(.keepsAccounts),
                    stage.layers.upper <= account.layers.count,
                    account.seats.count < Limits.paidSeatCount
                else { continue }
                var meter = WorkMeter(account.layers[stage.layers.range])
                meter.add(0..<(stage.replayCount ?? 0), as: .replay)
                // A successor names its own first step, but can't have run any that is back
                // already.
                let first = max(
                    stage.firstStepIndex, stage.replayCount == nil ? account.nextStepIndex : 0)
                account.seats[stage.seat] = Seat(
                    stage: stage, meter: meter, uncounted: first..<Int.max)
            }
        }
    }

    /// Counts a step whose result has come back from a request's chain, and pays the claims that
    /// were waiting for it.
    ///
    /// - Parameters:
    ///   - provenSeats: The stages that this or an earlier result must have passed through.
    ///   - cachingSeat: The stage that got only the step's hashes, if one did.
    public mutating func delivered(
        _ positions: Range<Int>, stepIndex: Int, of number: UInt64, provenSeats: [Int],
        cachingSeat: Int? = nil, _ journal: inout Journal, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        accounts.update(number) { account in
            if account.steps.count == Limits.rememberedStepCount { account.steps.removeFirst() }
            account.steps.append((stepIndex, positions, cachingSeat))
            for index in account.seats.values.indices {
                account.seats.update(at: index) { [steps = account.steps] seat in
                    seat.hasDelivered = seat.hasDelivered || provenSeats.contains(seat.stage.seat)
                    for step in steps where seat.uncounted.contains(step.index) {
                        let isHit = step.cachingSeat == seat.stage.seat
                        seat.meter.add(step.positions, as: isHit ? .cacheHit : .step)
                        seat.uncounted = step.index + 1..<seat.uncounted.upperBound
                    }
                }
            }
        }
        pay(number, &journal, at: now, into: &outgoing)
    }

    /// Ends a client's count of a request. Its stages' last claims are still paid for a while.
    public mutating func close(
        _ number: UInt64, _ journal: inout Journal, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        guard accounts[number]?.deadline == .never else { return }
        let deadline = now + AccountingSettings.settlementTime
        accounts.update(number) { $0.deadline = deadline }
        nextDeadline = min(nextDeadline, deadline)
        pay(number, &journal, at: now, into: &outgoing)
    }

    public mutating func fire(at now: Instant) {
        accounts.removeAll { _, account in account.deadline <= now }
        nextDeadline = accounts.values.reduce(.never) { min($0, $1.deadline) }
    }

    // MARK: claims and vouchers

    /// Handles a stage's claim, and signs for it once the steps that it includes have come back.
    public mutating func receive(
        _ bytes: [UInt8], from peer: NodeID, _ journal: inout Journal, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        guard let claim = try? Claim(decoding: bytes),
            let record = accounts[claim.number]?.seats[claim.seat]?.stage.record,
            record.id == peer, Claim.isSigned(bytes, by: record.signingKey, for: journal.keys)
        else {
            journal.counters.rejected += 1
            return
        }
        accounts.update(claim.number) { account in
            account.seats.update(claim.seat) { seat in
                seat.hasFinalClaim = seat.hasFinalClaim || claim.isFinal
                // A later claim includes the earlier ones.
                if seat.claims.count > Limits.stepsInFlight { seat.claims.removeLast() }
                seat.claims.append(claim)
            }
        }
        pay(claim.number, &journal, at: now, into: &outgoing)
    }

    /// Handles a stage's statement about its helpers, who are paid together with its next claim.
    public mutating func receive(
        groupClaim bytes: [UInt8], from peer: NodeID, _ journal: inout Journal
    ) {
        guard let claim = try? GroupClaim(decoding: bytes),
            accounts[claim.number]?.seats[claim.seat]?.stage.record.id == peer
        else {
            journal.counters.rejected += 1
            return
        }
        accounts.update(claim.number) { $0.seats.update(claim.seat) { $0.group = claim } }
    }

    /// What the stages of a request have last said about their helpers.
    public func groups(of number: UInt64) -> [(stage: NodeID, status: GroupStatus)] {
        (accounts[number]?.seats.values ?? []).compactMap { seat in
            seat.group.map { (seat.stage.record.id, $0.status) }
        }
    }

    /// Signs for those of a request's claims whose steps have all come back or never will.
    private mutating func pay(
        _ number: UInt64, _ journal: inout Journal, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        guard let account = accounts[number] else { return }
        for var seat in account.seats.values where seat.hasDelivered && !seat.claims.isEmpty {
            let isComplete = account.deadline != .never || seat.uncounted.isEmpty
            let limit = isComplete ? Int.max : account.nextStepIndex
            let due = seat.claims.filter { $0.nextStepIndex <= limit }.map(\.milliunits)
            guard let claimed = due.max(), let payee = seat.stage.payee else { continue }
            seat.claims.removeAll { $0.nextStepIndex <= limit }
            let total = min(claimed, seat.paid + seat.unpaid)
            if total < claimed { journal.counters.claimsReduced += 1 }
            let peer = seat.stage.record.id
            if total > seat.paid {
                let key = TabKey(stage: peer, customer: account.customer)
                let voucher = sign(total - seat.paid, on: key, to: payee, &journal, at: now)
                seat.paid = total
                let payment = Payment(
                    voucher, number: number, seat: seat.stage.seat, milliunits: total)
                outgoing.send(payment.encoded, to: peer)
            }
            payHelpers(of: &seat, for: account.customer, &journal, at: now, into: &outgoing)
            accounts.update(number) { $0.seats[seat.stage.seat] = seat }
        }
    }

    /// Signs for the helpers' parts of a stage's work, as far as the stage has left any unclaimed.
    private mutating func payHelpers(
        of seat: inout Seat, for customer: CustomerID, _ journal: inout Journal, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        guard let group = seat.group else { return }
        for (helper, claimed) in zip(group.status.helpers, group.milliunits) {
            let paid = seat.paidHelpers[helper.node] ?? 0
            let due = min(claimed - min(claimed, paid), seat.unpaid)
            guard due > 0, paid > 0 || seat.paidHelpers.count < GroupStatus.helperCountMaximum
            else { continue }
            seat.paidHelpers[helper.node] = paid + due
            let key = TabKey(stage: helper.node, customer: customer)
            let voucher = sign(due, on: key, to: helper.payee, &journal, at: now)
            outgoing.send(Payment(voucher).encoded, to: helper.node)
        }
    }

    /// Signs for a task whose result a worker has computed or confirmed.
    public mutating func pay(
        _ worker: NodeID, as payee: NodeID, forTask multiplyAddCount: UInt64,
        of customer: CustomerID, _ journal: inout Journal, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        let due = multiplyAddCount / 1_000_000
        guard journal.terms != nil, due > 0 else { return }
        let voucher = sign(
            due, on: TabKey(stage: worker, customer: customer), to: payee, &journal, at: now)
        outgoing.send(Payment(voucher, milliunits: due).encoded, to: worker)
    }

    /// Adds work to the running total of a stage and a customer, and returns the new voucher.
    private mutating func sign(
        _ milliunits: UInt64, on key: TabKey, to payee: NodeID, _ journal: inout Journal,
        at now: Instant
    ) -> Voucher {
        var tab = Voucher.Tab(
            serial: random.next(), payee: payee, stage: key.stage, day: journal.today,
            customer: key.customer)
        var total = milliunits
        if let last = tabs[key]?.voucher, last.tab.day == tab.day, last.tab.payee == tab.payee,
            last.milliunits + milliunits <= Voucher.milliunitLimit
        {
            (tab, total) = (last.tab, last.milliunits + milliunits)
        }
        if !tabs.contains(key), tabs.count == Limits.tabCount {
            let times = tabs.values.map(\.signedAt)
            _ = times.indices.min { times[$0] < times[$1] }.map { tabs.remove(tabs.keys[$0]) }
        }
        let voucher = Voucher(tab, milliunits: total, swarm: journal.swarm, payer: journal.member)
        tabs[key] = (voucher, now)
        recentPay.add(milliunits, to: key.stage, at: now)
        journal.keep(voucher)
        journal.counters.vouchersSigned += 1
        journal.counters.signedMilliunits += milliunits
        return voucher
    }

    /// Sends a gateway's newest vouchers again to a stage that has reconnected, because the stage
    /// may have crashed before it saved them.
    public func peerEstablished(
        _ peer: NodeID, _ journal: Journal, into outgoing: inout MessageQueue
    ) {
        guard journal.isPaying else { return }
        let first = tabs.position(of: TabKey(stage: peer, customer: .owner)).index
        let own = tabs.values[first...].prefix { $0.voucher.tab.stage == peer }
        for tab in own.sorted(by: { $0.signedAt > $1.signedAt }).prefix(Limits.resentVoucherCount) {
            outgoing.send(Payment(tab.voucher).encoded, to: peer)
        }
    }
}
