import Identity
import Primitives
import TestVectors
import Testing

/// Tests the optional fields at the end of a node record.
@Suite struct SoftwareVersionTests {
    private let keys = NodeKeys(
        signingSeed: Bytes32(Array(repeating: 1, count: 32)),
        agreementSecret: Bytes32(Array(repeating: 101, count: 32)), puzzleNonce: 0)

    @Test(
        arguments: [
            ("reach", false, nil, nil), ("uplink", true, nil, nil),
            ("software", false, "0b98b29", "0.1.12+0b98b29"),
            ("uplinkAndSoftware", true, "5b98b29c4-dirty", "0.1.12+5b98b29-dirty"),
            ("unknownCommit", false, "", "0.1.12"),
            ("unknownCommit", false, "v1.0-nightly", "0.1.12"),
        ] as [(String, Bool, String?, String?)])
    func `each combination of fields has the bytes that another implementation writes`(
        name: String, hasUplink: Bool, commit: String?, shown: String?
    ) throws {
        let uplink = hasUplink ? UplinkClaim(bytesPerSecond: 9 << 17, lossPerMillion: 5_000) : nil
        let record = NodeRecord(
            keys: keys, sequence: 5, addresses: [], reach: Reach(ipv4: .open), uplink: uplink,
            software: commit.map { SoftwareVersion(0, 1, 12, commit: $0) })
        let expected = try ByteVectors("records.json")[name]
        #expect(record.encoded == expected)
        let read = try NodeRecord(decoding: expected)
        #expect(read == record && read.uplink == uplink && read.software?.description == shown)
    }

    @Test func `fields and commit kinds of later versions are ignored`() throws {
        let record = try NodeRecord(decoding: ByteVectors("records.json")["laterFields"])
        #expect(record.software?.description == "0.1.12" && record.uplink?.lossPerMillion == 5_000)
    }

    @Test func `the fastest uplink is not mistaken for an unmeasured one`() throws {
        let uplink = UplinkClaim(bytesPerSecond: .max, lossPerMillion: nil)
        let record = NodeRecord(
            keys: keys, sequence: 1, addresses: [], reach: Reach(), uplink: uplink)
        #expect(try NodeRecord(decoding: record.encoded).uplink == uplink)
    }

    @Test(arguments: 0...8)
    func `a record with every address and relay drops its version rather than grow too large`(
        regionLength: Int
    ) throws {
        let address = PeerAddress(192, 0, 2, 7, port: 1)
        let relays = Array(repeating: Reach.Anchor(keys.id, at: address), count: Limits.anchorCount)
        let record = NodeRecord(
            keys: keys, sequence: 1,
            addresses: Array(repeating: address, count: Limits.recordAddressCount),
            region: String(repeating: "x", count: regionLength), reach: Reach(anchors: relays),
            uplink: UplinkClaim(bytesPerSecond: 1 << 20, lossPerMillion: nil),
            software: SoftwareVersion(0, 1, 0))
        #expect(try NodeRecord(decoding: record.encoded) == record && record.uplink != nil)
        #expect((record.software != nil) == (regionLength <= 2))
    }
}
