import Glibc
import Identity
import Networking
import Platform
import Primitives
import Synchronization
import TestProcesses
import Testing

/// Tests port mapping against a real router daemon, miniupnpd, entirely inside the lab.
@Suite(.portMapping)
struct PortMapperTests {
    @Test(arguments: ["upnp", "natpmp", "pcp"])
    func `a stranger reaches a machine at home through a port that its router opened`(way: String)
        throws
    {
        let machines = try Machines(places: ["meet=open", "anna=cone+\(way)"], program: "")
        let anna = try Visited(machines, "anna")
        let stranger = try machines.inside("meet") { try Letterbox(port: 0) }
        let outer = try #require(try anna.news.wait(for: 1))
        #expect(outer.description == machines.outside(of: "anna") + ":7777")
        stranger.send("hello", to: outer)
        #expect(anna.letterbox.next() == "hello")
        anna.port.finish()
        // An earlier sender may still get through for a while.
        let other = try machines.inside("meet") { try Letterbox(port: 0) }
        other.send("again", to: outer)
        #expect(anna.letterbox.next() == nil)
        #expect(anna.news.all == [outer])
    }

    @Test(arguments: ["upnp", "natpmp", "pcp"])
    func `two machines of one home get two ports`(way: String) throws {
        let machines = try Machines(places: ["meet=open", "anna=cone+\(way):2"], program: "")
        let (anna, other) = (try Visited(machines, "anna"), try Visited(machines, "anna2"))
        let stranger = try machines.inside("meet") { try Letterbox(port: 0) }
        for (machine, text) in [(anna, "one"), (other, "two")] {
            stranger.send(text, to: try #require(try machine.news.wait(for: 1)))
            #expect(machine.letterbox.next() == text)
        }
        anna.port.finish()
        other.port.finish()
    }

    @Test func `a machine that gets another address at home asks for its port again`() throws {
        let machines = try Machines(places: ["meet=open", "anna=cone+natpmp"], program: "")
        let anna = try Visited(machines, "anna")
        _ = try anna.news.wait(for: 1)
        try machines.ip(machines["anna"], "address del 192.168.1.2/24 dev eth0")
        try machines.ip(machines["anna"], "address add 192.168.1.9/24 dev eth0")
        try machines.ip(machines["anna"], "route add default via 192.168.1.1")
        let outer = try #require(try anna.news.wait(for: 2))
        let stranger = try machines.inside("meet") { try Letterbox(port: 0) }
        stranger.send("hello", to: outer)
        #expect(anna.letterbox.next() == "hello")
        anna.port.finish()
    }

    @Test func `nobody is asked by a machine with a public address, or for loopback`() throws {
        let machines = try Machines(places: ["meet=open", "anna=cone"], program: "")
        let router = try machines.inside("anna-router") { try Letterbox(port: 5_351) }
        let provider = try machines.inside("internet") { try Letterbox(port: 5_351) }
        let (anna, meet) = (try Visited(machines, "anna"), try Visited(machines, "meet"))
        #expect(router.next() != nil)
        #expect(provider.next() == nil)
        anna.port.finish()
        meet.port.finish()
        #expect(
            try PortMapper(of: PeerAddress(127, 0, 0, 1, port: 7_777), keys: .seeded(1)) { _ in }
                == nil)
    }
}

/// A machine that asks its router to map port 7777 and receives on that port.
private struct Visited {
    let letterbox: Letterbox
    let port: PortMapper
    let news = News()

    init(_ machines: Machines, _ name: String) throws {
        letterbox = try machines.inside(name) { try Letterbox(port: 7_777) }
        port = try machines.inside(name) { [news] in
            let everywhere = PeerAddress(0, 0, 0, 0, port: 7_777)
            return try #require(try PortMapper(of: everywhere, keys: .seeded(1)) { news.add($0) })
        }
    }
}

/// Collects the addresses that a `PortMapper` reports.
private final class News: Sendable {
    private let list = Mutex<[PeerAddress?]>([])
    var all: [PeerAddress?] { list.withLock { $0 } }
    func add(_ address: PeerAddress?) { list.withLock { $0.append(address) } }

    /// Waits for `count` reports and returns the last address.
    func wait(for count: Int) throws -> PeerAddress? {
        try eventually(showing: "reported so far: \(all)") { all.count >= count }
        return all.last ?? nil
    }
}

/// A socket for sending and receiving short strings.
private final class Letterbox: Sendable {
    private let descriptor: CInt

    init(port: UInt16) throws {
        descriptor = socket(AF_INET, CInt(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        let status = unsafe Self.with(PeerAddress(0, 0, 0, 0, port: port)) { [descriptor] in
            unsafe bind(descriptor, $0, $1)
        }
        try #require(status == 0, "port \(port): errno \(errno)")
    }

    deinit { close(descriptor) }

    func send(_ text: String, to address: PeerAddress) {
        let bytes = Array(text.utf8)
        _ = unsafe Self.with(address) { place, size in
            // The count is the array's size.
            unsafe CInt(sendto(descriptor, bytes, bytes.count, 0, place, size))
        }
    }

    /// The next message, if one arrives within a second.
    func next() -> String? {
        var wanted = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        // The count of 1 matches the single struct.
        guard unsafe poll(&wanted, 1, 1_000) > 0 else { return nil }
        var bytes = [UInt8](repeating: 0, count: 1_500)
        // The count is the array's size.
        let count = unsafe recv(descriptor, &bytes, bytes.count, 0)
        return count < 0 ? nil : String(decoding: bytes.prefix(count), as: UTF8.self)
    }

    /// Presents an IPv4 address in the form that system calls take.
    private static func with(
        _ address: PeerAddress, _ call: (UnsafePointer<sockaddr>, socklen_t) -> CInt
    ) -> CInt {
        var place = sockaddr_in()
        place.sin_family = sa_family_t(AF_INET)
        place.sin_port = address.port.bigEndian
        place.sin_addr.s_addr = UInt32(truncatingIfNeeded: address.low).bigEndian
        // The length is the struct's size.
        return unsafe withUnsafePointer(to: &place) { pointer in
            unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                unsafe call($0, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
    }
}
