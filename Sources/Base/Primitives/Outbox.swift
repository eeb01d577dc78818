/// A buffer of outgoing datagrams, filled by a core and drained by its driver before the next
/// input. The datagrams share one slab, which grows on demand up to the capacity.
public struct Outbox: ~Copyable {
    private var slab: [UInt8] = []
    private var sizes: [Int] = []
    private var targets: [PeerAddress] = []
    public private(set) var count = 0
    public let capacity: Int

    /// Creates an empty buffer for up to `capacity` outgoing datagrams.
    public init(capacity: Int = Limits.outboxDatagramCount) { self.capacity = capacity }

    public var isFull: Bool { count == capacity }
    public var room: Int { capacity - count }

    /// Copies a datagram into the outbox. Traps if the outbox is full, so a core checks `room`
    /// first.
    public mutating func append(_ bytes: Span<UInt8>, to address: PeerAddress) {
        precondition(count < capacity && bytes.count <= Limits.datagramByteCount)
        if count == sizes.count { grow() }
        let start = count * Limits.datagramByteCount
        slab.overwrite(from: start, with: bytes)
        sizes[count] = bytes.count
        targets[count] = address
        count += 1
    }

    public mutating func append(_ bytes: [UInt8], to address: PeerAddress) {
        append(bytes.span, to: address)
    }

    private mutating func grow() {
        let added = min(capacity, max(8, 2 * count)) - count
        slab.append(contentsOf: repeatElement(0, count: added * Limits.datagramByteCount))
        sizes.append(contentsOf: repeatElement(0, count: added))
        let nobody = PeerAddress(high: 0, low: 0, port: 0)
        targets.append(contentsOf: repeatElement(nobody, count: added))
    }

    /// Calls `send` with each datagram in order, then empties the outbox.
    public mutating func drain(_ send: (Span<UInt8>, PeerAddress) -> Void) {
        for index in 0..<count {
            let start = index * Limits.datagramByteCount
            send(slab.span.extracting(start..<start + sizes[index]), targets[index])
        }
        count = 0
    }
}
