import Foundation
import Identity
import Primitives
import Reachability
import Testing

/// Checks the message encodings against the vectors from `Tests/Vectors/identity.py`.
struct ChannelMessageTests {
    private func vector(_ name: String) throws -> [UInt8] {
        let tests = URL(filePath: #filePath).deletingLastPathComponent()
            .deletingLastPathComponent()
        let data = try Data(contentsOf: tests.appending(path: "Vectors/wire.json"))
        let table = try JSONDecoder().decode([String: String].self, from: data)
        let text = try #require(table[name])
        return try #require(bytes(hexadecimal: text))
    }

    @Test func `a record says how its node is reached, as another implementation writes it`()
        throws
    {
        let record = try NodeRecord(decoding: try vector("recordWithReach"))
        let reach = try #require(record.reach)
        #expect(reach.ipv4 == .steady && reach.ipv6 == .steady && reach.isRelay)
        #expect(reach.anchors.map(\.address) == [PeerAddress(203, 0, 113, 9, port: 7_777)])
        #expect(reach.anchors[0].isOf(record.id) && record.isHidden)
        #expect(!reach.anchors[0].isOf(NodeKeys.seeded(4).id))
        let keys = NodeKeys.seeded(3)
        let anchor = Reach.Anchor(record.id, at: reach.anchors[0].address)
        let own = Reach(ipv4: .steady, ipv6: .steady, isRelay: true, anchors: [anchor])
        let written = NodeRecord(keys: keys, sequence: 1, addresses: [], reach: own)
        let extent = try vector("reach")
        #expect(Array(written.encoded.dropLast(64).suffix(extent.count)) == extent)
    }

    @Test func `messages are the bytes that another implementation writes`() throws {
        let record = try NodeRecord(decoding: try vector("recordWithReach"))
        let end = ChannelEnd(
            wasAsked: true, number: 0x0102_0304,
            address: PeerAddress(198, 51, 100, 7, port: 20_000), record: record)
        for (name, message) in [
            ("openChannel", ChannelMessage.openChannel(target: record.id)),
            ("channelOpened", .channelOpened(end)), ("askKnock", .askKnock(seconds: 110)),
        ] {
            #expect(try message.encoded == vector(name))
            #expect(try ChannelMessage(decoding: vector(name)) == message)
            for count in 0..<message.encoded.count {
                let cut = Array(message.encoded.prefix(count))
                #expect(throws: WireError.self) { try ChannelMessage(decoding: cut) }
            }
            #expect(throws: WireError.self) {
                try ChannelMessage(decoding: message.encoded + [0])
            }
        }
    }

    @Test func `the longest reach fits into the longest record`() {
        let keys = NodeKeys.seeded(3)
        let address = PeerAddress(203, 0, 113, 9, port: 7_777)
        let anchors = (1...3).map { Reach.Anchor(NodeKeys.seeded($0).id, at: address) }
        let record = NodeRecord(
            keys: keys, sequence: 1, addresses: Array(repeating: address, count: 4),
            region: "eu-west1", reach: Reach(anchors: anchors))
        #expect(record.encoded.count <= Limits.recordByteCount)
        #expect((try? NodeRecord(decoding: record.encoded))?.reach?.anchors == anchors)
    }
}
