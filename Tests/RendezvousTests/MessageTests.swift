import Discovery
import Identity
import Policies
import Primitives
import Rendezvous
import TestFigures
import TestVectors
import Testing

/// Tests the formats of rendezvous, and what becomes of strangers' replies.
struct MessageTests {
    @Test func `the hash, the policy and the code are those of another implementation`() throws {
        let vectors = try ByteVectors("rendezvous.json")
        var seconds = ByteReader(try vectors["seconds"])
        let secret = Bytes32(try vectors["secret"])
        let situation = RendezvousCore.Situation(
            secret: secret, unixSeconds: try seconds.readUInt64())
        #expect(try situation.infoHash == vectors["infoHash"])
        let rollout = try Rollout(decoding: try vectors["rollout"])
        #expect(try rollout.encoded == vectors["rollout"])
        #expect(rollout.advanced(to: NodeRules(), percent: 5).rolledBack.rendezvousSecret == secret)
        let text = String(decoding: try vectors["inviteCode"], as: UTF8.self)
        let code = try Invitation(in: text)
        #expect(code.text == text && code.rendezvousSecret == .init(secret, policySequence: 7))
    }

    /// The examples of BEP 42.
    @Test(arguments: [
        ("124.31.75.21", "5fbfbff10c5d6a4ec8a88e4c6ab4c28b95eee401"),
        ("21.75.31.124", "5a3ce9c14e7a08645677bbd1cfe7d8f956d53256"),
        ("43.213.53.83", "e56f6cbf5b7c4be0237986d5243b87aa6d51305a"),
    ])
    func `an ID is secure only at its own address`(host: String, id: String) throws {
        var node = MainlineNode(
            id: try #require(bytes(hexadecimal: id)),
            address: try #require(PeerAddress(host + ":1")))
        #expect(node.hasSecureID)
        node.address.low += 1
        #expect(!node.hasSecureID)
    }

    private let addresses = [
        "127.0.0.1:7777", "192.168.1.1:7777", "169.254.1.1:7777", "224.0.0.251:5353",
        "0.0.0.0:7777",
        "255.255.255.255:7777", "203.0.113.7:53", "203.0.113.7:7777",
    ].compactMap { PeerAddress($0) }

    private var reply: [UInt8] {
        let id = [UInt8](repeating: 1, count: 20)
        return VirtualDHT.reply(
            to: [1], from: id, seeing: addresses[7],
            nodes: addresses.map { MainlineNode(id: id, address: $0) }, peers: addresses)
    }

    @Test func `a reply can't direct a node to local hosts or well-known ports`() throws {
        let decoded = try MainlineReply(decoding: reply)
        #expect(decoded.peers == [addresses[7]] && decoded.nodes.map(\.address) == [addresses[7]])
    }

    @Test(.slow) func `a damaged reply is refused, or yields only public addresses`() {
        let whole = reply
        let texts = ["d1:t-1:e", "d9223372036854775807:", String(repeating: "l", count: 1_200)]
        for bytes in texts.map({ Array($0.utf8) }) + whole.indices.map({ Array(whole[..<$0]) }) {
            #expect(throws: WireError.self) { try MainlineReply(decoding: bytes) }
        }
        var random = SeededRandom(seed: 1)
        for _ in 0..<20_000 {
            var bytes = whole
            for _ in 0..<3 { bytes[random.below(bytes.count)] = UInt8(random.below(128)) }
            #expect((try? MainlineReply(decoding: bytes))?.peers.contains { $0.isPrivate } != true)
        }
    }
}
