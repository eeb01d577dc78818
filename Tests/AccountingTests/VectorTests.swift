import Accounting
import Identity
import Primitives
import TestVectors
import Testing
import Wire

/// Compares messages and amounts with those that Python computed from Protocol.md.
@Suite struct AccountingVectorTests {
    private let vectors: ByteVectors
    private let keys = NodeKeys(onlySigningWith: Bytes32(0..<UInt8(32)))

    init() throws { vectors = try ByteVectors("accounting.json") }

    private func id(_ byte: UInt8) -> NodeID { NodeID(Bytes32(repeatElement(byte, count: 32))) }

    @Test func `a claim has its bytes`() throws {
        let claim = Claim(
            number: 1_000, seat: 3, nextStepIndex: 300, milliunits: 70_000, isFinal: true)
        #expect(try claim.encode(for: id(1), keys: keys) == vectors["claim"])
        #expect(try Claim(decoding: vectors["claim"]) == claim)
    }

    @Test func `a voucher has its bytes, and is valid only in its swarm`() throws {
        let tab = Voucher.Tab(
            serial: 7, payee: id(2), stage: id(3), day: try #require(CalendarDay("2027-01-01")),
            customer: CustomerID(rawValue: 0xC0FFEE))
        let swarm = SwarmKey(name: "vectors")
        let voucher = Voucher(tab, milliunits: 123_456_789, swarm: swarm, payer: keys)
        let payment = Payment(voucher, number: 1_000, seat: 3, milliunits: 70_000)
        #expect(try payment.encoded == vectors["voucher"])
        #expect(try Payment(decoding: vectors["voucher"]) == payment)
        #expect(try voucher.tabID.bytes == vectors["tabID"])
        #expect(voucher.isSigned(in: swarm) && !voucher.isSigned(in: SwarmKey(name: "other")))
    }

    @Test func `work adds up to its amount`() throws {
        var meter = WorkMeter([
            LayerWork(weightCount: 100_925_440, attentionCount: 8_192),
            LayerWork(weightCount: 100_925_440, attentionCount: 8_192, window: 1_024),
            LayerWork(weightCount: 57_000_001),
        ])
        // How a replay is divided makes no difference.
        for part in [0..<1, 1..<256, 256..<900] { meter.add(part, as: .replay) }
        meter.add(900..<1_000, as: .cacheHit)
        for step in [1_000..<1_200, 1_200..<1_201] { meter.add(step, as: .step) }
        var expected = ByteReader(try vectors["milliunits"])
        #expect(try meter.milliunits == expected.readUInt64())
    }
}
