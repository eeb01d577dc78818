import Discovery
import Identity
import Primitives
import TestFigures
import TestVectors
import Testing

/// Encoding and decoding of mDNS messages.
struct MessageTests {
    private let swarm = LocalSwarm(SwarmKey(name: "public"))
    private let other = PeerAddress(192, 168, 77, 1, port: 5_353)

    @Test(arguments: ["answer", "announcement", "plain"])
    func `what avahi says of a service is read`(name: String) throws {
        let message = try DNSMessage(decoding: try recorded("avahi", name))
        let instance = LocalSwarm.service.child("The car in the garage")
        let records = message.answers + message.additions
        #expect(message.isAnswer)
        #expect(
            records.contains { record in
                record.name == LocalSwarm.service && record.content == .pointer(instance)
            })
        let about = records.filter { $0.name == instance }.map(\.content)
        #expect(about.contains(.text(["swarm=0f1e2d3c", "note=by hand"])))
        #expect(about.contains(.service(port: 7_777, host: DNSName("GARAGE.local"))))
        if name != "answer" {
            let place = PeerAddress(192, 168, 77, 1, port: 0)
            #expect(records.contains { $0.content == .address(place) })
        }
    }

    @Test func `a node announces itself in the bytes that another implementation writes`() throws {
        var node = LocalDiscovery(
            label: "bored-0123456789abcdef", port: 7_777, swarm: swarm, seed: 1)
        let addresses = link(
            PeerAddress(192, 168, 1, 20, port: 0), PeerAddress(high: 0xFD << 56, low: 20, port: 0))
        node.change(to: [addresses], at: .origin)
        let said = node.fire(at: .origin + .milliseconds(120)).map(\.bytes)
        #expect(said.contains(try recorded("dnspython", "announcement")))
        #expect(said.contains(try recorded("dnspython", "question")))
        #expect(said.count == 2)
    }

    @Test func `a node of the same swarm is found where it speaks from, others are passed by`()
        throws
    {
        let message = try DNSMessage(decoding: recorded("dnspython", "announcement"))
        func addresses(_ swarm: LocalSwarm, from source: PeerAddress, own: [LinkAddress] = [])
            -> [PeerAddress]
        { swarm.nodes(in: message, from: source, own: own).map(\.address) }
        let named = PeerAddress(192, 168, 1, 20, port: 7_777)
        #expect(addresses(swarm, from: PeerAddress(192, 168, 1, 20, port: 5_353)) == [named])
        // One machine may announce another.
        #expect(addresses(swarm, from: other) == [named])
        let linkLocal = PeerAddress(high: 0xFE80 << 48, low: 1, port: 5_353)
        #expect(addresses(swarm, from: linkLocal) == [named])
        #expect(addresses(LocalSwarm(SwarmKey(name: "home")), from: other).isEmpty)
    }

    @Test(arguments: [
        // The source, the node's addresses, this machine's addresses, and those to dial.
        ("[fe80::2]", "[fe80::2]", "[fe80::1]", "[fe80::2]"),
        ("[fe80::2]", "10.0.0.2 [fe80::2]", "10.0.0.1 [fe80::1]", "10.0.0.2"),
        ("10.0.1.2", "10.0.1.2 10.0.0.2", "10.0.0.1", "10.0.0.2"),
        ("10.0.1.2", "10.0.1.2 [fd00::2]", "10.0.0.1 [fd00::1]", "[fd00::2]"),
        ("10.0.1.2", "10.0.1.2 [fe80::2]", "10.0.0.1 [fe80::1]", "[fe80::2] 10.0.1.2"),
        ("10.0.1.2", "10.0.1.2 [fe80::2]", "10.0.0.1", "10.0.1.2"),
        ("[fe80::9]", "10.0.1.2 [fe80::2]", "10.0.0.1 [fe80::1]", "10.0.1.2"),
        ("10.0.0.9", "127.0.0.1 203.0.113.2", "10.0.0.1", ""),
    ])
    func `a node is dialed in a common subnet, or else at its link-local and routed addresses`(
        source: String, named: String, own: String, dialed: String
    ) throws {
        func parse(_ hosts: String) -> [PeerAddress] {
            hosts.split(separator: " ").compactMap { PeerAddress("\($0):5353") }
        }
        var node = LocalDiscovery(label: "a", port: 5_353, swarm: swarm, seed: 1)
        node.change(to: [parse(named).flatMap { link($0) }], at: .origin)
        let message = try DNSMessage(decoding: node.fire(at: .origin + .seconds(1))[0].bytes)
        let found = swarm.nodes(
            in: message, from: parse(source)[0], own: parse(own).flatMap { link($0) })
        #expect(found.map(\.address.host).joined(separator: " ") == dialed)
    }

    @Test(.slow) func `no cut or changed message does harm`() throws {
        var random = SeededRandom(seed: 3)
        for (writer, name) in [
            ("avahi", "answer"), ("avahi", "announcement"), ("avahi", "plain"),
            ("dnspython", "question"), ("dnspython", "announcement"),
        ] {
            let whole = try recorded(writer, name)
            for count in whole.indices {
                #expect(throws: WireError.self) {
                    try DNSMessage(decoding: Array(whole[..<count]))
                }
            }
            for _ in 0..<2_000 {
                var bytes = whole
                for _ in 0..<3 {
                    bytes[random.below(bytes.count)] = UInt8(truncatingIfNeeded: random.next())
                }
                var node = LocalDiscovery(label: "a", port: 1, swarm: swarm, seed: 1)
                node.change(to: [link(other)], at: .origin)
                node.receive(bytes, from: other, on: 0, at: .origin)
                _ = node.fire(at: .origin + .seconds(1))
            }
        }
    }

    @Test func `a name that leads to itself is refused`() throws {
        let header: [UInt8] = [0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0]
        for name: [UInt8] in [[0xC0, 12], [1, 97, 0xC0, 12], [0xC0, 14, 0xC0, 12], [0x80]] {
            #expect(throws: WireError.self) {
                try DNSMessage(decoding: header + name + [0, 12, 0, 1])
            }
        }
    }
}

/// A DNS message that avahi-daemon or dnspython wrote, from `Tests/Vectors/dns-sd.json`.
private func recorded(_ writer: String, _ name: String) throws -> [UInt8] {
    let messages = try VectorFiles.load([String: [String: String]].self, "dns-sd.json")
    return try #require(messages[writer]?[name].flatMap { bytes(hexadecimal: $0) })
}
