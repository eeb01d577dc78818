import Identity
import Platform
import Policies
import Primitives
import Statements
import TestVectors
import Testing
import Trust
import Wire

/// Compares payment details, usage and adjustments with the bytes that Python computed from
/// Protocol.md.
struct FormatVectorTests {
    private static let keys = NodeKeys(onlySigningWith: filled(1))
    private static let gateway = NodeKeys(onlySigningWith: filled(2))
    private static let fleet = Fleet(key: keys.signingKey)
    private static let customer = CustomerID(rawValue: 0x8000_0000_0000_0007)

    private static func filled(_ byte: UInt8) -> Bytes32 {
        Bytes32([UInt8](repeating: byte, count: 32))
    }

    private func member(_ byte: UInt8) -> NodeID { NodeID(Self.filled(byte)) }

    private func january(_ day: Int) -> CalendarDay { CalendarDay(number: 20_818 + day) }

    @Test func `payment details have the bytes of another implementation`() throws {
        let bytes = try ByteVectors("policies-2.json")["policy"]
        let prices: [PaymentDetails.Price] = [
            .init(model: "tiny", input: 200_000, cachedInput: 50_000, output: 600_000),
            .init(model: "*", input: 3, cachedInput: 2, output: 1),
        ]
        let replaced = PaymentTerms.Rate(from: january(1), price: 2_000, payout: 1_400)
        var details = PaymentDetails()
        details.thefts = [.init(member: member(4), days: january(5)...CalendarDay.last)]
        details.names = [member(2): "Zoë's gateway"]
        details.priceLists = [.init(from: january(2), prices: prices)]
        details.corrections = [.init(on: january(9), replaced: replaced)]
        var terms = PaymentTerms(
            currency: "EUR", rates: [.init(from: january(1), price: 20_000, payout: 14_000)],
            gateways: [.init(member: member(2), days: january(1)...CalendarDay.last)],
            servesOnlyGateways: true)
        terms.details = details
        let policy = SignedPolicy(sequence: 8, terms: terms, rollout: Rollout(), fleet: Self.keys)
        #expect(PolicyMessage.policy(policy).encoded == bytes)
        let decoded = try SignedPolicy(decoding: Array(bytes.dropFirst()))
        #expect(decoded.paymentTerms == terms)
    }

    @Test func `a batch price has the bytes of another implementation`() throws {
        let bytes = try ByteVectors("verdicts.json")["policy"]
        var prices: [PaymentDetails.Price] = [
            .init(model: "tiny", input: 6, cachedInput: 4, output: 8),
            .init(model: "*", input: 3, cachedInput: 2, output: 1),
        ]
        prices[0].batchAmounts = [3, 2, 4]
        var terms = PaymentTerms(currency: "EUR", rates: [], gateways: [])
        terms.details = PaymentDetails()
        terms.details?.priceLists = [.init(from: january(1), prices: prices)]
        let policy = SignedPolicy(sequence: 9, terms: terms, rollout: Rollout(), fleet: Self.keys)
        #expect(PolicyMessage.policy(policy).encoded == bytes)
        #expect(try SignedPolicy(decoding: Array(bytes.dropFirst())).paymentTerms == terms)
    }

    @Test func `an export with a conviction has the bytes of another implementation`() throws {
        let conviction = Conviction(
            of: member(5), member: member(4), proof: Digest.of(Array("evidence".utf8), for: .blob),
            status: .proven, at: 1_798_761_600)
        let report = ConvictionReport(conviction, fleet: Self.fleet, gateway: Self.gateway)
        let office = try Office()
        let path = office.path + "/export"
        try ExportFile.write(to: path, fleet: Self.fleet, customers: [], convictions: [report]) {
            nil
        }
        #expect(try FileBytes.read(path) == ByteVectors("verdicts.json")["export"])
        let imported = try office.books.importFiles([path], on: office.today).counts.convictions
        #expect(imported.map(\.member) == [member(4)] && imported[0].status == .reported)
    }

    @Test func `a status with a cloned node has the bytes of another implementation`() throws {
        let bytes = try ByteVectors("policies-2.json")["status"]
        let message = try PolicyMessage(decoding: bytes)
        var cloned: [NodeID] = []
        if case .status(let status) = message { cloned = status.clonedNodes }
        #expect(cloned == [member(4)])
        #expect(message.encoded == bytes)
    }

    @Test func `a status with revocations has the bytes of another implementation`() throws {
        let bytes = try ByteVectors("policies-2.json")["statusWithRevocations"]
        let message = try PolicyMessage(decoding: bytes)
        var sequence: UInt64 = 0
        if case .status(let status) = message { sequence = status.revocationSequence }
        #expect(sequence == 1_800_000_000 && message.encoded == bytes)
    }

    @Test func `an export with usage has the bytes of another implementation`() throws {
        let bytes = try ByteVectors("collection-2.json")["export"]
        let key = UsageRow.Key(
            serial: 11, day: january(1), customer: Self.customer, model: "tiny", isCanceled: true)
        let tokens = ServedTokens(
            requestCount: 3, inputCount: 1_200, cachedCount: 800, outputCount: 150)
        let pages = UsagePage.pages(
            of: [UsageRow(key, tokens)], seconds: 1_798_848_000, fleet: Self.fleet,
            gateway: Self.gateway)
        let place = try TemporaryDirectory(prefix: "bored-tests")
        let path = place.path + "/export"
        try ExportFile.write(to: path, fleet: Self.fleet, customers: [], usage: pages) { nil }
        let written = try FileBytes.read(place.path + "/export")
        #expect(written == bytes)
    }

    @Test func `an export with a policy has the bytes of another implementation`() throws {
        let bytes = try ByteVectors("policies-2.json")["policy"]
        let policy = try SignedPolicy(decoding: Array(bytes.dropFirst()))
        let place = try TemporaryDirectory(prefix: "bored-tests")
        let path = place.path + "/export"
        try ExportFile.write(to: path, fleet: Self.fleet, customers: [], policies: [policy]) { nil }
        #expect(ExportFile.policies(in: path, of: Self.fleet) == [policy])
        #expect(
            try FileBytes.read(place.path + "/export")
                == ByteVectors("collection-2.json")["exportWithPolicy"])
    }

    @Test func `a statement with an adjustment has the bytes of another implementation`() throws {
        let bytes = try ByteVectors("collection-2.json")["statement"]
        let tab = Voucher.Tab(
            serial: 9, payee: member(4), stage: member(5), day: january(0), customer: Self.customer)
        let voucher = Voucher(
            tab, milliunits: 5_000, swarm: SwarmKey(name: Self.fleet.swarmName), payer: Self.gateway
        )
        var statement = OwnerStatement(
            member: member(4), month: BillingMonth(containing: january(1)), isFinal: true,
            currency: "EUR", lines: [.init(voucher, earlier: 2_000, payout: 175_000)])
        statement.adjustments = [
            Adjustment(id: 12, party: .member(member(4)), micros: -250_000, reason: "paid twice")
        ]
        let signed = statement.signed(by: Self.keys, of: Self.fleet)
        #expect(signed == bytes)
    }

    @Test func `a month with an owner's adjustment has the bytes of another implementation`() throws
    {
        let (office, other) = (try Office(), try Office())
        office.terms = PaymentTerms(currency: "EUR", rates: [], gateways: [])
        try office.books.add(
            Adjustment(id: 13, party: .owner("Ann"), micros: 255_000, reason: "bonus"))
        #expect(try office.bill().paidOut == 255_000)
        #expect(
            try office.files()["month.record"] == ByteVectors("collection-2.json")["monthRecord"])
        #expect(try other.books.importFiles([office.output], on: other.today).problems == [])
        try other.bill()
        #expect(try other.table("owners.csv").map { $0[9] } == ["bonus: 0.255000"])
    }
}
