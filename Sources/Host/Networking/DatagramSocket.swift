import CLinux
import Discovery
import Glibc
public import Platform
public import Primitives

/// A non-blocking UDP socket that receives and sends in batches (recvmmsg, sendmmsg).
///
/// Equal-sized datagrams from or to one peer cross the kernel as a group where supported (udp(7):
/// UDP_GRO, UDP_SEGMENT). A wildcard socket replies from the address that the peer contacted. On an
/// IPv6-only network, IPv4 addresses are reached transparently through NAT64.
///
/// Network errors are counted instead of thrown, since any datagram may be lost anyway.
public struct DatagramSocket: ~Copyable {
    /// Counts of the datagrams and bytes that a node's UDP socket has sent and received, and of its
    /// errors.
    public struct Counters: NamedCounters, Hashable {
        public var received: UInt64 = 0
        public var receivedByteCount: UInt64 = 0
        /// The number of datagrams that the kernel delivered coalesced with others (UDP generic
        /// receive offload).
        public var receivedInGroups: UInt64 = 0
        public var sent: UInt64 = 0
        public var sentByteCount: UInt64 = 0
        /// The number of received datagrams dropped because they were over the size limit or from a
        /// non-IP address family.
        public var oversized: UInt64 = 0
        /// Datagrams dropped because the kernel's send buffer was full.
        public var blocked: UInt64 = 0
        /// The number of UDP socket errors due to a missing route or an ICMP unreachable message.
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

    /// The address to which the UDP socket is bound. If port 0 was requested, it has the port that
    /// the kernel chose.
    public let address: PeerAddress
    public private(set) var counters = Counters()
    let descriptor: Descriptor
    /// The bytes of IP and UDP headers sent and received.
    private var headerByteCount: UInt64 = 0
    private var received: Arrivals
    private var sending: DatagramBatch
    /// The local address that each peer sent its datagrams to, used as the source address of
    /// replies, which the peer or its firewall would otherwise not recognize. Empty unless the
    /// socket is bound to a wildcard.
    private var answers = RecentPeers<PeerAddress>()
    private var linkLocal = LinkLocalScopes()
    /// Finds the NAT64 prefix through which IPv4 peers are reached on an IPv6-only network; nil for
    /// a socket that cannot send to the IPv6 internet.
    private let nat64: NAT64Discovery?

    /// Opens a UDP socket bound to an address. Port 0 picks a free port. `[::]` is dual-stack, and
    /// falls back to IPv4 only if the machine has no IPv6.
    public init(binding address: PeerAddress, usesNAT64: Bool = true) throws(SystemError) {
        let everyIPv4 = PeerAddress(0, 0, 0, 0, port: address.port)
        do throws(SystemError) {
            try self.init(bindingOnly: address, usesNAT64: usesNAT64)
        } catch
            where [EAFNOSUPPORT, EADDRNOTAVAIL].contains(error.code) && address.isWildcard
            && address != everyIPv4
        {
            try self.init(bindingOnly: everyIPv4, usesNAT64: false)
        }
    }

    private init(bindingOnly address: PeerAddress, usesNAT64: Bool) throws(SystemError) {
        let call = "bind \(address)"
        var name = address.system
        // The structure is valid for the duration of both calls.
        let descriptor = try Descriptor(
            unsafe bored_udp_open(&name, CInt(Limits.socketBufferByteCount)), call)
        _ = try checked(unsafe bored_udp_name(descriptor.number, &name), call)
        self.descriptor = descriptor
        self.address = PeerAddress(name)
        received = Arrivals()
        sending = DatagramBatch()
        nat64 = usesNAT64 && !address.isIPv4 && !address.isLoopback ? NAT64Discovery() : nil
        nat64?.refresh()
    }

    /// Calls `body` with up to `Limits.datagramBatchCount` pending datagrams. Returns true if there
    /// were any, in which case more may be waiting.
    @discardableResult
    public mutating func receive(_ body: (Span<UInt8>, PeerAddress) -> Void) throws(SystemError)
        -> Bool
    {
        try receiveWhile { bytes, address in
            body(bytes, address)
            return true
        }
    }

    /// Calls `body` with each pending UDP datagram, up to one batch, and stops once `body` returns
    /// false. That last datagram counts as consumed.
    @discardableResult
    public mutating func receiveWhile(
        _ body: (Span<UInt8>, PeerAddress) -> Bool
    ) throws(SystemError) -> Bool {
        if !received.isHolding {
            let status = received.receive(from: descriptor.number)
            switch -status {
            case EAGAIN, EINTR: return false
            case EBADF, EFAULT, EINVAL, ENOTSOCK: throw SystemError(code: -status, call: "recvmmsg")
            // An ICMP error for an earlier datagram, or a temporary lack of memory.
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
            if let own = datagram.own { answers.note(own, for: datagram.source) }
            if datagram.scope != 0 { linkLocal.heard.note(datagram.scope, for: datagram.source) }
            let source = prefix?.extract(datagram.source) ?? datagram.source
            let isOpen = body(received.slab.span.extracting(datagram.range), source)
            guard isOpen else { break }
        }
        return true
    }

    /// Whether datagrams already read from the kernel are still waiting in the socket's user-space
    /// buffer, which epoll does not report.
    public var isHolding: Bool { received.isHolding }

    /// The total bytes that the UDP socket has sent and received, IP and UDP headers included.
    public var trafficByteCount: UInt64 {
        counters.receivedByteCount + counters.sentByteCount + headerByteCount + outsideByteCount
    }

    /// The node's traffic on other sockets, which counts toward the same limit.
    public var outsideByteCount: UInt64 = 0

    /// The UDP socket's traffic cap. Once it has sent and received this many bytes, it communicates
    /// only over loopback.
    public var trafficByteLimit = UInt64.max

    private func isSilent(to address: PeerAddress) -> Bool {
        let waiting = UInt64(sending.count * Limits.datagramByteCount)
        return trafficByteCount + waiting >= trafficByteLimit && !address.isLoopback
    }

    /// Sends all datagrams queued in `outbox` over the UDP socket in batches, and empties the
    /// queue.
    public mutating func send(_ outbox: inout Outbox) {
        let prefix = nat64?.prefix
        outbox.drain { bytes, target in
            let address = prefix?.synthesize(target) ?? target
            if isSilent(to: address) { return }
            enqueue(bytes, to: address)
        }
        flush()
    }

    /// Resets the UDP socket's reply source addresses and NAT64 prefix after this machine's
    /// addresses or routes change. The kernel chooses source addresses until peers send again.
    public mutating func networkChanged() {
        answers = RecentPeers()
        linkLocal = LinkLocalScopes()
        nat64?.refresh()
    }

    /// Sends one UDP datagram immediately, without waiting for a batch to fill.
    public mutating func send(_ bytes: [UInt8], to target: PeerAddress) {
        precondition(bytes.count <= Limits.datagramByteCount)
        let address = nat64?.prefix?.synthesize(target) ?? target
        enqueue(bytes.span, to: address)
        flush()
    }

    private mutating func enqueue(_ bytes: Span<UInt8>, to address: PeerAddress) {
        guard address.isIPv6LinkLocal else { return enqueue(bytes, to: address, scope: 0) }
        for scope in linkLocal.scopes(of: address) { enqueue(bytes, to: address, scope: scope) }
    }

    private mutating func enqueue(_ bytes: Span<UInt8>, to address: PeerAddress, scope: UInt32) {
        if sending.count == Limits.datagramBatchCount { flush() }
        sending.append(bytes, to: address, scope: scope, from: answers[address])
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
            // The first remaining datagram failed. Retry it or skip it, depending on the error.
            switch -status {
            case EINTR: continue
            // Either the kernel, device or route lacks UDP_SEGMENT, or a target is bad. Send the
            // rest of the batch one by one to find out which.
            case EIO where inGroups, EINVAL where inGroups, EMSGSIZE where inGroups,
                EOPNOTSUPP where inGroups:
                inGroups = false
                continue
            // This machine no longer has the address that the peer contacted.
            case _ where sending.forgetSource(of: start): continue
            case EAGAIN, ENOBUFS, ENOMEM: counters.blocked += 1
            case EBADF, EFAULT, ENOTSOCK:
                fatalError("sendmmsg: internal error (errno \(-status))")
            default:
                counters.unreachable += 1
                // The peer's interface may be gone, or back under another index.
                linkLocal.heard.forget(PeerAddress(sending.addresses[start]))
            }
            start += 1
        }
        sending.count = 0
    }
}

/// Outgoing datagrams packed into one buffer for `sendmmsg`.
private struct DatagramBatch: ~Copyable {
    static let stride = Limits.datagramByteCount
    var slab = [UInt8](repeating: 0, count: Limits.datagramBatchCount * stride)
    var sizes = [Int32](repeating: 0, count: Limits.datagramBatchCount)
    var addresses = [bored_address](
        repeating: bored_address(), count: Limits.datagramBatchCount)
    /// The source address of each outgoing datagram in a `sendmmsg` batch; zeros let the kernel
    /// choose.
    var sources = [bored_address](
        repeating: bored_address(), count: Limits.datagramBatchCount)
    var count = 0

    mutating func append(
        _ bytes: Span<UInt8>, to address: PeerAddress, scope: UInt32, from source: PeerAddress?
    ) {
        let start = count * Self.stride
        precondition(count < Limits.datagramBatchCount && bytes.count <= Self.stride)
        slab.overwrite(from: start, with: bytes)
        sizes[count] = Int32(bytes.count)
        addresses[count] = address.system
        addresses[count].scope = scope
        sources[count] = source?.system ?? bored_address()
        count += 1
    }

    /// Clears the source addresses of a batch's outgoing datagrams from `index` on, so that the
    /// kernel chooses them. Returns false if the datagram at `index` had none.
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

/// The receive buffers for `recvmmsg`. Each slot holds a datagram or a group from one sender.
private struct Arrivals: ~Copyable {
    static let stride = 1 << 16
    static let slotCount = Limits.datagramGroupCount
    var slab = [UInt8](repeating: 0, count: slotCount * stride)
    var sizes = [Int32](repeating: 0, count: slotCount)
    var each = [Int32](repeating: 0, count: slotCount)
    var addresses = [bored_address](repeating: bored_address(), count: slotCount)
    /// The local address to which the datagrams in each `recvmmsg` buffer were sent; zeros if
    /// unknown.
    var targets = [bored_address](repeating: bored_address(), count: slotCount)
    /// The read position in a batch of received datagrams: the number of filled `recvmmsg` buffers,
    /// the current buffer, and the offset of its next datagram.
    var count = 0
    var slot = 0
    var offset = 0

    var isHolding: Bool { slot < count }

    /// Reads a batch of datagrams from the socket into the receive buffers with `recvmmsg`. Returns
    /// 0 or a negated errno.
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
        range: Range<Int>, source: PeerAddress, scope: UInt32, own: PeerAddress?, isCut: Bool,
        isGrouped: Bool
    )? {
        guard isHolding else { return nil }
        let (size, length) = (Int(sizes[slot]), Int(each[slot]))
        let start = slot * Self.stride + offset
        let range = start..<start + max(0, min(length, size - offset))
        let (source, scope) = (PeerAddress(addresses[slot]), addresses[slot].scope)
        // Report the local address only once per group.
        let target = offset == 0 ? PeerAddress(targets[slot]) : PeerAddress(bored_address())
        offset += range.count
        if offset >= size || range.isEmpty { (slot, offset) = (slot + 1, 0) }
        return (range, source, scope, target.isWildcard ? nil : target, size < 0, length < size)
    }
}

/// A value for each peer that was heard recently.
struct RecentPeers<Value: Equatable> {
    /// Two generations bound the memory. When the newer table fills up, the older one is dropped.
    private var recent: [PeerAddress: Value] = [:]
    private var earlier: [PeerAddress: Value] = [:]

    mutating func note(_ value: Value, for peer: PeerAddress) {
        guard recent[peer] != value else { return }
        if recent.count >= Limits.answerAddressCount {
            earlier = recent
            recent = [:]
        }
        recent[peer] = value
    }

    mutating func forget(_ peer: PeerAddress) { (recent[peer], earlier[peer]) = (nil, nil) }

    subscript(peer: PeerAddress) -> Value? { recent[peer] ?? earlier[peer] }
}

extension PeerAddress {
    /// Whether this is 0.0.0.0 or ::, with any port.
    public var isWildcard: Bool {
        high == 0 && (low == 0 || low == 0x0000_FFFF_0000_0000)
    }

    /// The header bytes of a datagram for this address: 20 or 40 for IP, plus 8 for UDP.
    fileprivate var headerByteCount: UInt64 { isIPv4 ? 28 : 48 }
}
