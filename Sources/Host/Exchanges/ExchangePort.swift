import Groups
import Networking
import Platform
import Primitives

/// The UDP socket on which one thread sends and receives the datagrams of exchanges, without going
/// through the node's event loop.
struct ExchangePort: ~Copyable {
    var socket: DatagramSocket
    let events: EventLoop
    var outbox = Outbox(capacity: Limits.exchangeDatagramCount)

    /// Opens a free port on the IP address that the node listens on.
    init(beside listen: PeerAddress) throws(SystemError) {
        var address = listen
        address.port = 0
        let socket = try DatagramSocket(binding: address, usesNAT64: false)
        events = try EventLoop(socket)
        self.socket = socket
    }

    mutating func flush() { socket.send(&outbox) }

    /// Passes on the datagrams that are waiting, but stops in a flood. Returns whether there were
    /// any.
    @discardableResult
    mutating func drain(_ body: (Span<UInt8>, PeerAddress) -> Void) -> Bool {
        var batchCount = 0
        while batchCount < 16, (try? socket.receive(body)) == true { batchCount += 1 }
        return batchCount > 0
    }

    /// Sleeps until a datagram arrives, the doorbell rings or the deadline passes.
    func wait(until deadline: Instant) {
        if !socket.isHolding { _ = try? events.wait(until: deadline) }
    }
}

/// The fewest panels of a matmul that keep a pool's threads busy.
func leastPanelCount(for pool: any ParallelFor) -> Int { 4 * pool.threadCount }
