import Identity
import Primitives
import TestVectors
import Testing

/// Tests the tagged capability field of a node record.
@Suite struct CapabilityTests {
    private let keys = NodeKeys(
        signingSeed: Bytes32(Array(repeating: 1, count: 32)),
        agreementSecret: Bytes32(Array(repeating: 101, count: 32)), puzzleNonce: 0)
    private let address = PeerAddress(192, 0, 2, 7, port: 4_242)
    private let uplink = UplinkClaim(bytesPerSecond: 9 << 17, lossPerMillion: 5_000)
    private let software = SoftwareVersion(0, 1, 12, commit: "5b98b29-dirty")
    private let some = Capabilities(rawValue: 1 << 0 | 1 << 9)

    private func vector(_ name: String) throws -> [UInt8] { try ByteVectors("records.json")[name] }

    /// A record of a node behind NAT, with every optional field.
    private func record(
        addresses: [PeerAddress], relayCount: Int = Limits.anchorCount, region: String,
        _ capabilities: Capabilities
    ) -> NodeRecord {
        let relays = Array(repeating: Reach.Anchor(keys.id, at: address), count: relayCount)
        return NodeRecord(
            keys: keys, sequence: 5, addresses: addresses, region: region,
            reach: Reach(ipv4: .steady, anchors: relays), uplink: uplink, software: software,
            capabilities: capabilities)
    }

    @Test func `capabilities have the bytes that another implementation writes`() throws {
        let record = NodeRecord(
            keys: keys, sequence: 5, addresses: [], reach: Reach(ipv4: .open), uplink: uplink,
            software: software, capabilities: some)
        #expect(try record.encoded == vector("capabilities"))
        let read = try NodeRecord(decoding: record.encoded)
        #expect(read == record && read.capabilities == some && read.software == software)
    }

    @Test func `the memory for KV caches has the bytes that another implementation writes`() throws
    {
        let read = try NodeRecord(decoding: try vector("cacheMemory"))
        #expect(read.cacheByteCount == 3 << 30 && read.capabilities == some)
        let written = NodeRecord(
            keys: keys, sequence: 5, addresses: [], reach: read.reach, uplink: read.uplink,
            software: read.software, capabilities: some, cacheByteCount: 3 << 30 + 1_023)
        #expect(written == read)
        #expect(try NodeRecord(decoding: try vector("capabilities")).cacheByteCount == nil)
    }

    @Test func `placeholders keep capabilities in position, and are read as absent`() throws {
        let record = NodeRecord(
            keys: keys, sequence: 5, addresses: [], reach: Reach(ipv4: .open), capabilities: some)
        #expect(try record.encoded == vector("onlyCapabilities"))
        let read = try NodeRecord(decoding: record.encoded)
        #expect(read == record && read.capabilities == some)
        #expect(read.uplink == nil && read.software == nil)
    }

    @Test(arguments: [
        "unknownTags", "repeatedTag", "truncatedAfterCapabilities",
    ])
    func `other tagged fields are skipped, and stay in the signed record`(name: String) throws {
        let bytes = try vector(name)
        let read = try NodeRecord(decoding: bytes)
        #expect(read.capabilities == some && read.encoded == bytes)
        #expect(read.isAuthentic(suite: .sodium, puzzleBitCount: 0))
    }

    @Test(arguments: [
        "reach", "uplink", "software", "laterFields", "truncatedCapabilities", "truncatedSoftware",
    ])
    func `a record without a whole capability field is valid and has none`(name: String) throws {
        let read = try NodeRecord(decoding: vector(name))
        #expect(read.capabilities.isEmpty && read.isAuthentic(suite: .sodium, puzzleBitCount: 0))
    }

    @Test(arguments: 0..<64)
    func `a capability takes only the bytes up to its bit`(bit: Int) throws {
        let capability = Capabilities(rawValue: 1 << UInt64(bit))
        let (plain, capable) = (
            record(addresses: [], region: "", []), record(addresses: [], region: "", capability)
        )
        #expect(capable.encoded.count == plain.encoded.count + 2 + bit / 8 + 1)
        #expect(try NodeRecord(decoding: capable.encoded).capabilities == capability)
    }

    @Test func `the largest record keeps its capabilities and omits an address`() throws {
        let addresses = Array(repeating: address, count: Limits.recordAddressCount)
        let widest = Capabilities(rawValue: 1 << 0 | 1 << 63)
        #expect(
            try record(addresses: addresses, region: "eu-west1", widest).encoded
                == vector("longestCapabilities"))
        #expect(
            try record(addresses: addresses, region: "eu", []).encoded
                == vector("fullWithoutCapabilities"))
        let full = try NodeRecord(decoding: vector("fullWithUnknownTag"))
        #expect(full.encoded.count == Limits.recordByteCount && full.capabilities == widest)
    }

    @Test(arguments: 0...Limits.anchorCount, [1, UInt64.max])
    func `only a record with every address and relay omits one, and that is the last`(
        relayCount: Int, bits: UInt64
    ) throws {
        for addressCount in 0...Limits.recordAddressCount {
            let addresses = (0..<addressCount).map { PeerAddress(192, 0, 2, UInt8($0), port: 1) }
            let isFull =
                addressCount == Limits.recordAddressCount && relayCount == Limits.anchorCount
            for regionLength in 0...8 {
                let made = record(
                    addresses: addresses, relayCount: relayCount,
                    region: String(repeating: "x", count: regionLength),
                    Capabilities(rawValue: bits))
                let read = try NodeRecord(decoding: made.encoded)
                #expect(read == made && read.capabilities.rawValue == bits)
                #expect(read.addresses == Array(addresses.dropLast(isFull ? 1 : 0)))
                #expect(read.reach?.anchors.count == relayCount && read.software == software)
            }
        }
    }
}
