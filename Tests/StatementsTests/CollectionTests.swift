import Identity
import MeshNode
import Platform
import Primitives
import Sessions
import Statements
import TestVectors
import Testing
import Wire

/// Tests the messages and files with which vouchers reach a fleet's administrator.
struct CollectionTests {
    private let collector = Office.member(3)
    private let start = VoucherPosition(startOf: Office.newYear + -1)

    @Test func `messages and files have the bytes of another implementation`() throws {
        let (vectors, office) = (try ByteVectors("collection.json"), try Office())
        let customer = CustomerID(rawValue: 1 << 63 + 7)
        let voucher = Office.voucher(5_000, day: -1, customer: customer.rawValue)
        let query = VoucherQuery(
            after: start, permit: CollectionPermit(for: collector, fleet: Office.keys))
        let page = VoucherPage(after: start, status: .more, vouchers: [voucher])
        #expect(try query.encoded == vectors["askVouchers"])
        #expect(try VoucherQuery(decoding: query.encoded) == query)
        #expect(try page.encoded == vectors["vouchers"])
        #expect(try VoucherPage(decoding: page.encoded) == page)
        let name = CustomerName(
            "Zoë", of: customer, seconds: 1_798_761_600, fleet: Office.fleet,
            gateway: Office.gateway)
        #expect(try FileBytes.read(office.export([voucher], names: [name])) == vectors["export"])
        let statement = OwnerStatement(
            member: Office.member(4), month: Office.january, isFinal: true, currency: "EUR",
            lines: [.init(voucher, earlier: 2_000, payout: 175_000)])
        #expect(
            try statement.signed(by: Office.keys, of: Fleet(key: Office.keys.signingKey))
                == vectors["statement"])
    }

    @Test func `a node reads its ledger only for the client that the fleet's key permits`() {
        let keys = NodeKeys.seeded(1)
        var settings = NodeSettings(swarm: SwarmKey(name: Office.fleet.swarmName), firstSequence: 1)
        settings.sessions.door = FleetAdmission(
            Office.fleet,
            certificate: Certificate(member: keys.id, region: "", until: 9, fleet: Office.keys),
            member: keys, bearer: keys.id, calendarSeconds: 1)
        var node = Node(
            keys: keys, addresses: [], settings: settings, entropy: .zero, seed: 1, at: .origin)
        var outbox = Outbox()
        func reads(_ bytes: [UInt8]) -> Bool {
            node.receive(message: bytes, from: collector, at: .origin, into: &outbox)
            var isRead = false
            while let effect = node.nextEffect() {
                if case .readVouchers(start, collector) = effect { isRead = true }
            }
            return isRead
        }
        func query(for client: NodeID, by signer: NodeKeys) -> [UInt8] {
            VoucherQuery(after: start, permit: CollectionPermit(for: client, fleet: signer)).encoded
        }
        #expect(!reads(query(for: Office.member(9), by: Office.keys)))
        #expect(!reads(query(for: collector, by: Office.gateway)))
        #expect(!reads(query(for: collector, by: Office.keys).dropLast()))
        #expect(reads(query(for: collector, by: Office.keys)))
    }

    @Test func `a collector repeats lost requests, and gives up on silent and faulty nodes`() {
        let nodes = (0..<40).map(Office.member)
        let (offline, silent, stuck, damaged, lossy) = (0, 1, 2, 3, 4)
        let voucher = Office.voucher(1)
        var collector = VoucherCollector(nodes.map { ($0, start.day) })
        var (now, askCounts, storedCount) = (Instant.origin, nodes.map { _ in 0 }, 0)
        while !collector.isDone {
            for (node, position) in collector.next(at: now, hasSession: { $0 != nodes[offline] }) {
                let index = Int(node.bytes[0])
                askCounts[index] += 1
                if index <= silent || (index == lossy && askCounts[index] == 1) { continue }
                var page = VoucherPage(after: position, status: .more, vouchers: [voucher])
                if position != start, index != stuck { page.status = .last }
                if index == damaged { page.status = .unreadable }
                // The second copy stands for the reply to a repeated request.
                for _ in 0..<2 where collector.take(page, from: node, at: now) { storedCount += 1 }
            }
            if !collector.isDone { now = min(collector.nextDeadline, now + .seconds(1)) }
        }
        #expect(collector.failed.sorted() == Array(nodes[offline...damaged]))
        #expect(collector.completeCount == 36 && storedCount == 2 * 36 + 1)
        #expect(askCounts.prefix(6) == [1, 6, 2, 1, 3, 2])
    }
}
