import Groups
import Primitives
import TestFigures
import TestVectors
import Testing
import Wire

/// Tests exchanges in virtual time, with the layers of an 8B model on a gigabit link.
@Suite struct ExchangeTests {
    private func members(_ speeds: Double...) -> [SimulatedGroup.Member] {
        speeds.map { .init(speed: $0 * 1e9) }
    }

    @Test(.slow, arguments: [(1, 1.4), (3, 1.65), (7, 1.7)])
    func `desktops on a cable are faster together`(count: Int, least: Double) {
        let group = SimulatedGroup(speed: 40e9, helpers: (0..<count).flatMap { _ in members(40) })
        group.run(layerCount: 64)
        let speedup = group.run(layerCount: 128)
        #expect(speedup > least && group.wrongCount == 0)
        #expect(abs(Double(group.reports.last?.speedPercent ?? 0) / 100 / speedup - 1) < 0.15)
    }

    @Test(.slow) func `shares follow speed and memory`() throws {
        let group = SimulatedGroup(speed: 2e9, helpers: members(6, 1))
        group.run(layerCount: 64)
        #expect(group.run(layerCount: 32) > 3.8)
        let shares = try #require(group.reports.last).helpers.map(\.share)
        #expect((600...700).contains(shares[0]) && (70...130).contains(shares[1]))

        let small = members(6)
        small[0].shareLimit = Share.whole / 4
        let limited = SimulatedGroup(speed: 2e9, helpers: small)
        limited.run(layerCount: 32)
        #expect(limited.reports.allSatisfy { (1...250).contains($0.helpers[0].share) })
    }

    @Test(.slow, arguments: 1...20 as ClosedRange<UInt64>)
    func `no fault of a link or helper changes a result`(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        let helpers = (0...random.below(7)).flatMap { _ in members(Double(1 + random.below(8))) }
        let link = SimulatedLink(
            latency: .microseconds(random.below(400)), jitter: .microseconds(random.below(2_000)),
            lossPerMillion: random.below(50_000), duplicationPerMillion: 20_000,
            corruptionPerMillion: 10_000)
        let group = SimulatedGroup(
            speed: 4e9, helpers: helpers, link: link, isForced: seed % 2 == 0, seed: seed)
        for _ in 0..<4 {
            group.run(layerCount: 2, rowCount: 1 + random.below(3))
            helpers[random.below(helpers.count)].isUp.toggle()
        }
        #expect(group.wrongCount == 0)
        #expect(group.reports.contains { $0.helpers.contains { $0.state == .helping } })
    }

    @Test(.slow) func `one percent of loss leaves most of the gain`() {
        let group = SimulatedGroup(speed: 8e9, helpers: members(8))
        group.link.lossPerMillion = 10_000
        #expect(group.run(layerCount: 128) > 1.55)
    }

    @Test(.slow, arguments: [false, true])
    func `a dead helper costs no pause unless it is waited for, and may come back`(isForced: Bool) {
        let group = SimulatedGroup(speed: 8e9, helpers: members(8), isForced: isForced)
        group.run(layerCount: 16)
        group.helpers[0].isUp = false
        #expect(group.run(layerCount: 32) > (isForced ? 0.65 : 0.99))
        group.helpers[0].isUp = true
        group.run(layerCount: 32)
        #expect(group.run(layerCount: 32) > 1.6)
    }

    @Test(.slow) func `on Wi-Fi, sharing stops and the helper is reported late`() {
        let wifi = SimulatedLink(latency: .milliseconds(2), jitter: .milliseconds(2))
        let group = SimulatedGroup(speed: 40e9, helpers: members(40), link: wifi)
        #expect(group.run(layerCount: 2_048) > 0.99)
        #expect(group.reports.last?.helpers.map(\.state) == [.late])
    }

    @Test(.slow) func `a firewall is told from a slow link`() {
        let group = SimulatedGroup(speed: 40e9, helpers: members(40))
        group.link.lossPerMillion = 1_000_000
        group.run(layerCount: 2_048)
        #expect(group.reports.last?.helpers.map(\.state) == [.silent])
    }

    @Test(.slow, arguments: [0, 100])
    func `a helper with wrong results is caught and replaced`(honestCount: Int) {
        let group = SimulatedGroup(speed: 8e9, helpers: members(8, 8))
        group.run(layerCount: honestCount)
        group.helpers[1].isHonest = false
        group.run(layerCount: 3)
        #expect(group.reports.last?.helpers.map(\.state) == [.helping, .faulty])
        let wrongCount = group.wrongCount
        group.run(layerCount: 4)
        // Every exchange of a new helper is checked.
        #expect(group.wrongCount == wrongCount && (honestCount > 0 || wrongCount == 0))
    }

    @Test func `the datagrams are those of the specification, and are answered once`() throws {
        let vectors = try ByteVectors("groups.json")
        let link = GroupLink(
            number: 7, key: try vectors.raw("key"), address: PeerAddress(10, 0, 0, 1, port: 9),
            shareLimit: Share.whole)
        var (leader, helper) = (ExchangeLeader(isForced: true, seed: 1), ExchangeHelper())
        var outbox = Outbox()
        leader.setLinks([link])
        helper.add(link, into: &outbox)
        #expect(try datagrams(in: &outbox) == [vectors["opening"]])

        let matmul = Matmul(
            piece: 3, byteOffset: 640, format: 1, outputCount: 128, inputCount: 320, rowCount: 1)
        let isAdded = leader.add(matmul, weightByteCount: 81_920, inputByteCount: 1_280)
        let isShared = leader.begin(at: .origin)
        #expect(isAdded && isShared)
        let start = leader.request.inputStart(of: 0)
        for index in 0..<1_280 { leader.request.bytes[start + index] = UInt8(index % 251) }
        leader.send(to: 0, into: &outbox)
        let request = try [vectors["request0"], vectors["request1"]]
        #expect(datagrams(in: &outbox) == request)

        for expected in [[try vectors["result"]], []] {
            for bytes in request.reversed() { helper.receive(bytes.span, from: link.address) }
            helper.takeChunk(panelCount: 4)
            helper.send(into: &outbox) { cell, bytes, offset in
                for index in 0..<Cell.byteCount { bytes[offset + index] = UInt8(cell.panel) }
            }
            #expect(datagrams(in: &outbox) == expected)
        }
        var panels: [Int] = []
        let result = try vectors["result"]
        for _ in 0..<2 { leader.receive(result.span) { panels += [$0.panel, Int($1[127])] } }
        #expect(panels == [2, 2, 3, 3])
    }
}
