import Accounting
import Identity
import Primitives
import TestVectors
import Testing
import Wire

/// A gateway and a stage, whose messages the test carries. Each step counts 100 milliunits per
/// token, and 400 more.
private struct Pair {
    static let layers = [LayerWork(weightCount: 100_000_000)]
    static let swarm = SwarmKey(name: "pair")

    let clientKeys = NodeKeys.seeded(1, suite: .simulated)
    let stageKeys = NodeKeys.seeded(2, suite: .simulated)
    var client = ClientAccounts(seed: 1)
    var stage: StageAccounts
    var clientJournal: Journal
    var stageJournal: Journal
    var now = Instant.origin
    /// The stage's helpers in the steps to come.
    var group: GroupStatus?
    /// The messages that have been sent and not yet delivered.
    var mail: [[UInt8]] = []

    init(servesOnlyGateways: Bool = false) {
        var settings = AccountingSettings()
        settings.windowTokenCount = 100
        stage = StageAccounts(settings)
        clientJournal = Journal(keys: clientKeys, member: nil, swarm: Self.swarm)
        stageJournal = Journal(keys: stageKeys, member: nil, swarm: Self.swarm)
        clientJournal.terms = PaymentTerms(
            currency: "EUR", rates: [.init(from: .first, price: 2, payout: 1)],
            gateways: [.init(member: clientKeys.id)], servesOnlyGateways: servesOnlyGateways)
        stageJournal.terms = clientJournal.terms
    }

    var confirmed: UInt64 { stageJournal.counters.confirmedMilliunits }
    var signed: UInt64 { clientJournal.counters.signedMilliunits }

    func seat(_ seat: Int, from first: Int = 0, replayCount: Int? = 0) -> ClientAccounts.Stage {
        .init(
            seat: seat,
            record: NodeRecord(keys: stageKeys, sequence: 1, addresses: [], flags: .keepsAccounts),
            payee: stageKeys.id, layers: LayerRange(0, 1), firstStepIndex: first,
            replayCount: replayCount)
    }

    mutating func send(_ body: (inout Pair, inout MessageQueue) -> Void) {
        var queue = MessageQueue()
        body(&self, &queue)
        while let message = queue.next() { mail.append(message.bytes) }
    }

    mutating func open(_ number: UInt64, customer: CustomerID = .owner) {
        client.open(number, customer: customer, layers: Self.layers)
        client.setChain([seat(1)], of: number)
        stage.open(
            .init(client: clientKeys.id, number: number), seat: 1, payer: clientKeys.id,
            meter: WorkMeter(Self.layers))
    }

    /// Computes a step on the stage, and returns whether the request may go on.
    @discardableResult
    mutating func compute(_ index: Int, _ positions: Range<Int>, of number: UInt64) -> Bool {
        var goesOn = false
        send { [request = StageAccounts.Request(client: clientKeys.id, number: number), now] in
            goesOn = $0.stage.add(
                positions, as: .step, stepIndex: index, group: $0.group, of: request,
                &$0.stageJournal, at: now,
                into: &$1)
        }
        return goesOn
    }

    mutating func comeBack(
        _ index: Int, _ positions: Range<Int>, of number: UInt64, proven: [Int] = [1]
    ) {
        send { [now] in
            $0.client.delivered(
                positions, stepIndex: index, of: number, provenSeats: proven, &$0.clientJournal,
                at: now, into: &$1)
        }
    }

    mutating func close(_ number: UInt64) {
        send { [request = StageAccounts.Request(client: clientKeys.id, number: number), now] in
            $0.client.close(number, &$0.clientJournal, at: now, into: &$1)
            $0.stage.close(request, isConnected: true, &$0.stageJournal, at: now, into: &$1)
        }
    }

    mutating func deliver(_ bytes: [UInt8]) {
        if bytes.first == MessageKind.groupClaim.rawValue {
            return client.receive(groupClaim: bytes, from: stageKeys.id, &clientJournal)
        }
        guard bytes.first == MessageKind.claim.rawValue else {
            return stage.receive(
                bytes, from: clientKeys.id, payer: clientKeys.id, &stageJournal, at: now)
        }
        send { [id = stageKeys.id, now] in
            $0.client.receive(bytes, from: id, &$0.clientJournal, at: now, into: &$1)
        }
    }

    mutating func deliverAll() { while !mail.isEmpty { deliver(mail.removeFirst()) } }

    mutating func claimEverything(seat: Int, of number: UInt64) {
        let claim = Claim(
            number: number, seat: seat, nextStepIndex: 0, milliunits: .max, isFinal: true)
        deliver(claim.encode(for: clientKeys.id, keys: stageKeys))
    }

    mutating func wait(_ time: Interval) {
        now = now + time
        send { [now] in $0.stage.fire(&$0.stageJournal, at: now, into: &$1) }
        client.fire(at: now)
    }

    mutating func admission(of id: NodeID? = nil, signs: Bool = true) -> StageAccounts.Admission {
        stage.admission(of: id ?? clientKeys.id, signs: signs, stageJournal)
    }
}

@Suite struct AccountTests {
    private var pair = Pair()

    @Test mutating func `a claim is signed only when its steps have come back`() {
        pair.open(1)
        pair.compute(0, 0..<40, of: 1)
        pair.deliverAll()
        #expect(pair.stageJournal.counters.claimsSent == 1 && pair.signed == 0)
        pair.comeBack(0, 0..<40, of: 1)
        pair.deliverAll()
        #expect(pair.signed == 4_400 && pair.confirmed == 4_400)
    }

    /// The signed totals by payee.
    private mutating func totals() -> [NodeID: UInt64] {
        pair.clientJournal.take().vouchers.reduce(into: [:]) { $0[$1.tab.payee] = $1.milliunits }
    }

    private static func group(_ shares: [Int: Int]) -> GroupStatus {
        var status = GroupStatus()
        for (number, share) in shares {
            let id = NodeKeys.seeded(UInt64(number), suite: .simulated).id
            var helper = GroupStatus.Helper(node: id, payee: id, state: .helping)
            helper.share = share
            status.helpers.append(helper)
        }
        return status
    }

    @Test mutating func `helpers are paid their shares, also after they have left`() {
        pair.open(1)
        for index in 0..<40 {
            pair.group = Self.group(index < 10 ? [3: 200, 4: 400] : [4: 500])
            pair.compute(index, index..<index + 1, of: 1)
            pair.comeBack(index, index..<index + 1, of: 1)
            pair.deliverAll()
        }
        pair.close(1)
        pair.deliverAll()
        let totals = totals()
        let paid = (2...4).map { totals[NodeKeys.seeded($0, suite: .simulated).id] }
        #expect(paid == [9_500, 1_000, 9_500] && pair.signed == 40 * 500)
        #expect(pair.confirmed == 9_500 && !pair.stage.awaitsVouchers && !pair.client.awaitsClaims)
    }

    @Test mutating func `helpers can't make a request cost more`() {
        pair.open(1)
        pair.comeBack(0, 0..<1, of: 1)
        let claim = GroupClaim(
            number: 1, seat: 1, status: Self.group([3: 900, 4: 900]), milliunits: [.max, .max])
        pair.deliver(claim.encoded)
        pair.claimEverything(seat: 1, of: 1)
        #expect(pair.signed == 500)
    }

    @Test func `a claim for helpers is that of the specification`() throws {
        let bytes = try ByteVectors("groups.json")["groupClaim"]
        let claim = try GroupClaim(decoding: bytes)
        #expect(
            claim.encoded == bytes
                && (claim.number, claim.seat, claim.milliunits) == (5, 2, [9_000]))
        #expect(
            claim.status.sentence { _ in "den" }
                == "tensor parallel, 1.7 times the matmul speed: den computes 45%")
    }

    @Test mutating func `slow work is claimed after ten seconds`() {
        pair.open(1)
        pair.compute(0, 0..<1, of: 1)
        pair.comeBack(0, 0..<1, of: 1)
        #expect(pair.mail.isEmpty && pair.stage.nextDeadline == pair.now + .seconds(10))
        pair.wait(.seconds(10))
        pair.deliverAll()
        #expect(pair.confirmed == 500 && pair.stage.nextDeadline == .never)
    }

    @Test(arguments: 1...UInt64(20))
    mutating func `repeated and reordered messages change no total`(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        var expected = [UInt64](repeating: 0, count: 2)
        for number in 1...UInt64(6) {
            pair.open(number, customer: CustomerID(rawValue: number % 2))
            var position = 0
            for index in 0...random.below(8) {
                let count = 1 + random.below(50)
                pair.compute(index, position..<position + count, of: number)
                pair.comeBack(index, position..<position + count, of: number)
                position += count
                expected[Int(number % 2)] += UInt64(100 * count + 400)
            }
            pair.close(number)
        }
        while !pair.mail.isEmpty {
            let index = random.below(pair.mail.count)
            pair.deliver(random.below(4) == 0 ? pair.mail[index] : pair.mail.remove(at: index))
        }
        let vouchers = pair.stageJournal.take().vouchers
        #expect(vouchers.sorted { $0.tab.customer < $1.tab.customer }.map(\.milliunits) == expected)
        #expect(vouchers == pair.clientJournal.take().vouchers)
        #expect(pair.confirmed <= pair.signed && !pair.client.awaitsClaims)
    }

    @Test mutating func `a replacement is paid for its replay once a result has passed through it`()
    {
        pair.open(1)
        pair.comeBack(0, 0..<10, of: 1)
        pair.client.setChain([pair.seat(2, from: 1, replayCount: 10)], of: 1)
        pair.comeBack(1, 10..<11, of: 1, proven: [])
        pair.claimEverything(seat: 2, of: 1)
        #expect(pair.signed == 0)
        pair.comeBack(2, 11..<12, of: 1, proven: [2])
        #expect(pair.signed == 1_000 + 2 * 500)
        pair.claimEverything(seat: 1, of: 1)
        #expect(pair.signed == 2_000 + 1_400)
    }

    @Test mutating func `a migrated stage and its successor share the steps`() {
        pair.open(1)
        pair.comeBack(0, 0..<10, of: 1)
        pair.client.setChain([pair.seat(2, from: 2, replayCount: nil)], of: 1)
        for index in 1...3 { pair.comeBack(index, 9 + index..<10 + index, of: 1, proven: [2]) }
        pair.claimEverything(seat: 1, of: 1)
        #expect(pair.signed == 1_400 + 500)
        pair.claimEverything(seat: 2, of: 1)
        #expect(pair.signed == 1_400 + 3 * 500)
    }

    @Test mutating func `a successor is not paid for steps that were back before it joined`() {
        pair.open(1)
        pair.comeBack(0, 0..<10, of: 1)
        pair.client.setChain([pair.seat(2, from: 0, replayCount: nil)], of: 1)
        pair.comeBack(1, 10..<11, of: 1, proven: [2])
        pair.claimEverything(seat: 2, of: 1)
        #expect(pair.signed == 500)
    }

    @Test mutating func `a stage is paid under the member that its session shows later`() {
        var dialed = pair.seat(1)
        dialed.payee = nil
        pair.client.open(1, customer: .owner, layers: Pair.layers)
        pair.client.setChain([dialed], of: 1)
        pair.claimEverything(seat: 1, of: 1)
        dialed.payee = NodeID(.zero)
        pair.client.setChain([dialed], of: 1)
        pair.comeBack(0, 0..<10, of: 1)
        #expect(pair.clientJournal.take().vouchers.map(\.tab.payee) == [NodeID(.zero)])
    }

    @Test mutating func `another member's voucher is saved only if it is plausible`() {
        pair.stageJournal.terms?.gateways = []
        for (number, day, total) in [(1, 0, 4_400), (2, 9, 4_400), (3, 0, 1 << 50)] {
            pair.open(UInt64(number))
            pair.compute(0, 0..<40, of: UInt64(number))
            let tab = Voucher.Tab(
                serial: UInt64(number), payee: pair.stageKeys.id, stage: pair.stageKeys.id,
                day: .first + day, customer: .owner)
            let voucher = Voucher(
                tab, milliunits: UInt64(total), swarm: Pair.swarm, payer: pair.clientKeys)
            pair.deliver(
                Payment(voucher, number: UInt64(number), seat: 1, milliunits: 4_400).encoded)
        }
        #expect(pair.stageJournal.take().vouchers.map(\.tab.serial) == [1])
    }

    @Test mutating func `a voucher pays for work only once`() throws {
        for number in [1, 2] as [UInt64] {
            pair.open(number)
            pair.compute(0, 0..<40, of: number)
        }
        pair.comeBack(0, 0..<40, of: 1)
        pair.deliver(pair.mail.removeFirst())
        var payment = try Payment(decoding: try #require(pair.mail.last))
        pair.deliver(payment.encoded)
        payment.number = 2
        pair.deliver(payment.encoded)
        #expect(pair.confirmed == 4_400)
    }

    @Test mutating func `damaged messages are counted and change nothing`() {
        pair.open(1)
        pair.compute(0, 0..<40, of: 1)
        pair.comeBack(0, 0..<40, of: 1)
        for signedCount in [pair.mail[0].count, Voucher.byteCount + 1] {
            let bytes = pair.mail.removeFirst()
            for index in 1..<signedCount {
                var changed = bytes
                changed[index] ^= 1
                for damaged in [changed, Array(bytes[..<index])] { pair.deliver(damaged) }
            }
            #expect(pair.mail.isEmpty && pair.confirmed == 0)
            pair.deliver(bytes)
        }
        #expect(pair.confirmed == 4_400 && pair.stageJournal.counters.rejected == 2 * 196)
    }

    @Test mutating func `a gateway that doesn't sign is stopped, and forgiven a window a day`() {
        pair.open(1)
        let steps = (0..<1_000).prefix { pair.compute($0, $0..<$0 + 1, of: 1) }.count
        #expect(steps == 99)
        pair.close(1)
        pair.wait(.seconds(60))
        #expect(pair.admission() == .overdrawn)
        pair.stageJournal.today = .first + 1
        #expect(pair.admission() == .accepted)
    }

    @Test func `other members and older gateways are served unless the terms say otherwise`() {
        for isStrict in [false, true] {
            var pair = Pair(servesOnlyGateways: isStrict)
            let expected: StageAccounts.Admission = isStrict ? .unpaid : .accepted
            #expect(pair.admission(of: NodeID(.zero)) == expected)
            #expect(pair.admission(signs: false) == expected)
            #expect(pair.admission() == .accepted)
        }
    }

    @Test mutating func `a stage that has restarted gets the newest voucher again`() {
        pair.open(1)
        pair.compute(0, 0..<40, of: 1)
        pair.comeBack(0, 0..<40, of: 1)
        pair.deliverAll()
        let lost = pair.stageJournal.take().vouchers
        pair.stage = StageAccounts(AccountingSettings())
        pair.send { $0.client.peerEstablished($0.stageKeys.id, $0.clientJournal, into: &$1) }
        pair.deliverAll()
        #expect(lost.count == 1 && pair.stageJournal.take().vouchers == lost)
    }

    @Test mutating func `outside a fleet, the ledger learns nothing of who asked`() {
        (pair.stageJournal.terms, pair.clientJournal.terms) = (nil, nil)
        pair.open(1)
        pair.compute(0, 0..<40, of: 1)
        pair.comeBack(0, 0..<40, of: 1)
        pair.deliverAll()
        let bookings = pair.stageJournal.take()
        #expect(bookings.vouchers.isEmpty && bookings.work.confirmedMilliunits == 4_400)
        #expect(pair.clientJournal.isEmpty)
    }
}
