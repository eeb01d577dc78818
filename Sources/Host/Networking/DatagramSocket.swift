import CLinux
import Discovery
import Glibc
public import Platform
public import Primitives

/// A non-blocking UDP socket that receives and sends in batches (recvmmsg, sendmmsg). Datagrams of
/// one size from or to one peer pass the kernel as a group if it can do that (udp(7): UDP_GRO,
/// UDP_SEGMENT). Bound to every address, it answers from the one that was asked. On an
/// IPv6-only network it reaches IPv4 addresses through NAT64, which its caller does not see.
///
/// Errors of the network are counted instead of thrown: a datagram may be lost anyway.
public struct DatagramSocket: ~Copyable {
    /// What the socket did.
    public struct Counters: NamedCounters, Hashable {
        public var received: UInt64 = 0
        public var receivedByteCount: UInt64 = 0
        /// Of those received, how many came in groups.
        public var receivedInGroups: UInt64 = 0
        public var sent: UInt64 = 0
        public var sentByteCount: UInt64 = 0
        /// Longer than `Limits.datagramByteCount`, or from a family that is not IP.
        public var oversized: UInt64 = 0
        /// The kernel's buffer was full.
        public var blocked: UInt64 = 0
        /// No route, or ICMP said that nobody listens.
        public var unreachable: UInt64 = 0

        public init() {}

        public var named: KeyValuePairs<String, UInt64> {
            [
                "received": received,
                "receivedByteCount": receivedByteCount,
                "receivedInGroups": receivedInGroups,
                "sent": sent,
                "sentByteCount": sentByteCount,
                "oversized": oversized,
                "blocked": blocked,
                "unreachable": unreachable,
            ]
        }
    }

    /// The bound address, with the port that the kernel chose for 0.
    public let address: PeerAddress
    public private(set) var counters = Counters()
    let descriptor: Descriptor
    /// IP and UDP headers of what was sent and received.
    private var headerByteCount: UInt64 = 0
    private var received: Arrivals
    private var sending: DatagramBatch
    /// Where each peer reaches this machine; empty where the socket has one address.
    private var answers = ReplySourceAddresses()
    /// Nil for a socket that cannot send to the IPv6 internet.
    private let nat64: NAT64Discovery?

    /// Binds; port 0 takes a free one. `[::]` also carries IPv4, and nothing else where the machine
    /// has no IPv6.
    public init(binding address: PeerAddress) throws(SystemError) {
        let everyIPv4 = PeerAddress(0, 0, 0, 0, port: address.port)
        do throws(SystemError) {
            try self.init(bindingOnly: address)
        } catch
            where [EAFNOSUPPORT, EADDRNOTAVAIL].contains(error.code) && address.isWildcard
            && address != everyIPv4
        {
            try self.init(bindingOnly: everyIPv4)
        }
    }

    private init(bindingOnly address: PeerAddress) throws(SystemError) {
        let call = "bind \(address)"
        var name = address.system
        // The structure lives for the length of both calls.
        let descriptor = try Descriptor(
            unsafe bored_udp_open(&name, CInt(Limits.socketBufferByteCount)), call)
        _ = try checked(unsafe bored_udp_name(descriptor.number, &name), call)
        self.descriptor = descriptor
        self.address = PeerAddress(name)
        received = Arrivals()
        sending = DatagramBatch()
        nat64 = address.isIPv4 || address.isLoopback ? nil : NAT64Discovery()
        nat64?.refresh()
    }

    /// Calls `body` with waiting datagrams, at most `Limits.datagramBatchCount`. Returns whether
    /// there were any: then there may be more.
    @discardableResult
    public mutating func receive(_ body: (Span<UInt8>, PeerAddress) -> Void) throws(SystemError)
        -> Bool
    {
        try receiveWhile { bytes, address in
            body(bytes, address)
            return true
        }
    }

    /// The same, but ends where `body` returns false: it took that datagram, and wants no more now.
    @discardableResult
    public mutating func receiveWhile(
        _ body: (Span<UInt8>, PeerAddress) -> Bool
    ) throws(SystemError) -> Bool {
        if !received.isHolding {
            let status = received.receive(from: descriptor.number)
            switch -status {
            case EAGAIN, EINTR: return false
            case EBADF, EFAULT, EINVAL, ENOTSOCK: throw SystemError(code: -status, call: "recvmmsg")
            // An ICMP message about something sent earlier, or no memory just now.
            case 1...:
                counters.unreachable += 1
                return false
            default: break
            }
        }
        var givenCount = 0
        let prefix = nat64?.prefix
        while givenCount < Limits.datagramBatchCount, let datagram = received.next() {
            givenCount += 1
            guard datagram.range.count <= Limits.datagramByteCount, !datagram.isCut else {
                counters.oversized += 1
                continue
            }
            counters.received += 1
            if datagram.isGrouped { counters.receivedInGroups += 1 }
            counters.receivedByteCount += UInt64(datagram.range.count)
            headerByteCount += datagram.source.headerByteCount
            if isSilent(to: datagram.source) { continue }
            if let own = datagram.own { answers.note(own, askedBy: datagram.source) }
            let source = prefix?.extract(datagram.source) ?? datagram.source
            let isOpen = body(received.slab.span.extracting(datagram.range), source)
            guard isOpen else { break }
        }
        return true
    }

    /// Whether received datagrams are left here: epoll does not report them.
    public var isHolding: Bool { received.isHolding }

    /// Bytes sent and received, IP and UDP headers included.
    public var trafficByteCount: UInt64 {
        counters.receivedByteCount + counters.sentByteCount + headerByteCount
    }

    /// From so much traffic on, the socket speaks with this computer alone.
    public var trafficByteLimit = UInt64.max

    private func isSilent(to address: PeerAddress) -> Bool {
        let waiting = UInt64(sending.count * Limits.datagramByteCount)
        return trafficByteCount + waiting >= trafficByteLimit && !address.isLoopback
    }

    /// Sends and removes everything in `outbox`.
    public mutating func send(_ outbox: inout Outbox) {
        let prefix = nat64?.prefix
        outbox.drain { bytes, target in
            let address = prefix?.synthesize(target) ?? target
            if sending.count == Limits.datagramBatchCount { flush() }
            if isSilent(to: address) { return }
            sending.append(bytes, to: address, from: answers[address])
        }
        flush()
    }

    /// The machine's addresses or routes have changed. The kernel chooses source addresses until
    /// peers send again.
    public mutating func networkChanged() {
        answers = ReplySourceAddresses()
        nat64?.refresh()
    }

    /// Sends one datagram at once.
    public mutating func send(_ bytes: [UInt8], to target: PeerAddress) {
        precondition(bytes.count <= Limits.datagramByteCount)
        let address = nat64?.prefix?.synthesize(target) ?? target
        sending.append(bytes.span, to: address, from: answers[address])
        flush()
    }

    private mutating func flush() {
        var start = 0
        var inGroups = true
        while start < sending.count {
            let status = sending.send(
                from: start, over: descriptor.number, isIPv4: address.isIPv4, inGroups: inGroups)
            if status > 0 {
                counters.sent += UInt64(status)
                for index in start..<start + Int(status) {
                    counters.sentByteCount += UInt64(sending.sizes[index])
                    headerByteCount += PeerAddress(sending.addresses[index]).headerByteCount
                }
                start += Int(status)
                continue
            }
            // The first one failed: skip it and go on with the next.
            switch -status {
            case EINTR: continue
            // A kernel, device or route that takes no groups, or a bad target: the rest of this
            // batch is sent one by one, which shows which it was.
            case EIO where inGroups, EINVAL where inGroups, EMSGSIZE where inGroups,
                EOPNOTSUPP where inGroups:
                inGroups = false
                continue
            // This machine has lost the address that it was asked at.
            case _ where sending.forgetSource(of: start): continue
            case EAGAIN, ENOBUFS, ENOMEM: counters.blocked += 1
            case EBADF, EFAULT, ENOTSOCK:
                fatalError("sendmmsg: a fault of this program (errno \(-status))")
            default: counters.unreachable += 1
            }
            start += 1
        }
        sending.count = 0
    }
}

/// Datagrams side by side in one slab, as `sendmmsg` takes them.
private struct DatagramBatch: ~Copyable {
    static let stride = Limits.datagramByteCount
    var slab = [UInt8](repeating: 0, count: Limits.datagramBatchCount * stride)
    var sizes = [Int32](repeating: 0, count: Limits.datagramBatchCount)
    var addresses = [bored_address](
        repeating: bored_address(), count: Limits.datagramBatchCount)
    /// Which of this machine's addresses each leaves from; zeros leave it to the kernel.
    var sources = [bored_address](
        repeating: bored_address(), count: Limits.datagramBatchCount)
    var count = 0

    mutating func append(
        _ bytes: Span<UInt8>, to address: PeerAddress, from source: PeerAddress?
    ) {
        let start = count * Self.stride
        precondition(count < Limits.datagramBatchCount && bytes.count <= Self.stride)
        for index in bytes.indices { slab[start + index] = bytes[index] }
        sizes[count] = Int32(bytes.count)
        addresses[count] = address.system
        sources[count] = source?.system ?? bored_address()
        count += 1
    }

    /// Leaves the source to the kernel from here on; false where it was already.
    mutating func forgetSource(of index: Int) -> Bool {
        guard sources[index].high != 0 || sources[index].low != 0 else { return false }
        for later in index..<count { sources[later] = bored_address() }
        return true
    }

    func send(
        from start: Int, over descriptor: CInt, isIPv4: Bool, inGroups: Bool
    ) -> CInt {
        unsafe slab.withUnsafeBufferPointer { slab in
            unsafe sizes.withUnsafeBufferPointer { sizes in
                unsafe addresses.withUnsafeBufferPointer { addresses in
                    unsafe sources.withUnsafeBufferPointer { sources in
                        // `start` is below `count`, so each base pointer moves within its array.
                        guard let slab = slab.baseAddress, let sizes = sizes.baseAddress,
                            let addresses = addresses.baseAddress, let sources = sources.baseAddress
                        else { return 0 }
                        return unsafe bored_udp_send(
                            descriptor, isIPv4 ? 1 : 0, inGroups ? 1 : 0,
                            slab + start * Self.stride, CInt(Self.stride), sizes + start,
                            addresses + start, sources + start, CInt(count - start))
                    }
                }
            }
        }
    }
}

/// What `recvmmsg` returned: each slot has a datagram, or a group of them from one sender.
private struct Arrivals: ~Copyable {
    static let stride = 1 << 16
    static let slotCount = Limits.datagramGroupCount
    var slab = [UInt8](repeating: 0, count: slotCount * stride)
    var sizes = [Int32](repeating: 0, count: slotCount)
    var each = [Int32](repeating: 0, count: slotCount)
    var addresses = [bored_address](repeating: bored_address(), count: slotCount)
    /// Which of this machine's addresses each was sent to, or zeros.
    var targets = [bored_address](repeating: bored_address(), count: slotCount)
    /// Filled slots, the current one, and the offset of the next datagram in it.
    var count = 0
    var slot = 0
    var offset = 0

    var isHolding: Bool { slot < count }

    /// Fills the slots; 0, or the negated errno.
    mutating func receive(from descriptor: CInt) -> CInt {
        (count, slot, offset) = (0, 0, 0)
        // Every array has `slotCount` slots of the size that is passed.
        let status = unsafe bored_udp_receive(
            descriptor, &slab, CInt(Self.stride), &sizes, &each, &addresses,
            &targets, CInt(Self.slotCount))
        count = max(0, Int(status))
        return min(0, status)
    }

    mutating func next() -> (
        range: Range<Int>, source: PeerAddress, own: PeerAddress?, isCut: Bool, isGrouped: Bool
    )? {
        guard isHolding else { return nil }
        let (size, length) = (Int(sizes[slot]), Int(each[slot]))
        let start = slot * Self.stride + offset
        let range = start..<start + max(0, min(length, size - offset))
        let source = PeerAddress(addresses[slot])
        // Said once for a group.
        let target = offset == 0 ? PeerAddress(targets[slot]) : PeerAddress(bored_address())
        offset += range.count
        if offset >= size || range.isEmpty { (slot, offset) = (slot + 1, 0) }
        return (range, source, target.isWildcard ? nil : target, size < 0, length < size)
    }
}

/// At which of this machine's addresses each peer reached it last. Answers leave from there: from
/// another address the peer, or the firewall before it, would not take them for answers.
struct ReplySourceAddresses {
    /// Newest notes, and those before them: at the limit the older half is forgotten.
    private var recent: [PeerAddress: PeerAddress] = [:]
    private var earlier: [PeerAddress: PeerAddress] = [:]

    mutating func note(_ own: PeerAddress, askedBy peer: PeerAddress) {
        guard recent[peer] != own else { return }
        if recent.count >= Limits.answerAddressCount {
            earlier = recent
            recent = [:]
        }
        recent[peer] = own
    }

    subscript(peer: PeerAddress) -> PeerAddress? { recent[peer] ?? earlier[peer] }
}

extension PeerAddress {
    /// 0.0.0.0 or ::, with any port: every address of a machine.
    public var isWildcard: Bool {
        high == 0 && (low == 0 || low == 0x0000_FFFF_0000_0000)
    }

    /// Of a datagram to or from here: 20 or 40 bytes of IP, 8 of UDP.
    fileprivate var headerByteCount: UInt64 { isIPv4 ? 28 : 48 }
}
