internal import Identity
internal import Primitives

/// Limits the handshakes that this node answers under load (WireGuard section 5.3). An initiator
/// must first prove with a cookie that it can receive at its address.
struct CookieGate {
    /// How to treat an incoming handshake initiation: answer it, demand a cookie first, or drop it.
    enum Verdict { case welcome, askCookie, refuse }

    /// The handshake rate limiter of one address: 20 per second, in bursts of up to 5.
    private struct Rate {
        var owner = PeerAddress(high: 0, low: 0, port: 0)
        var bucket = TokenBucket(burst: 5, each: .milliseconds(50), at: .origin)
    }

    /// The number of incoming handshakes per second that are answered without demanding a cookie.
    private let limit: Int
    private var initiations = SecondCounter()
    private var secret: [UInt8]
    private var previousSecret: [UInt8]
    private var secretUntil = Instant.origin
    /// Handshake rate limiters, indexed by a hash of the source address. On a collision, the new
    /// address replaces the old one.
    private var rates: [Rate] = []

    init(limit: Int, entropy: inout EntropyStream) {
        self.limit = limit
        secret = entropy.next32().bytes
        previousSecret = entropy.next32().bytes
    }

    /// Decides whether to answer a handshake initiation with a valid mac1 (as in WireGuard), demand
    /// a cookie first, or drop it.
    mutating func judge(
        _ packet: [UInt8], from address: PeerAddress, at now: Instant,
        entropy: inout EntropyStream
    ) -> Verdict {
        guard initiations.add(at: now) > limit else { return .welcome }
        rotate(at: now, entropy: &entropy)
        let covered = Array(packet.dropLast(ProtocolConstants.macByteCount))
        let mac2 = Array(packet.suffix(ProtocolConstants.macByteCount))
        guard
            isSameSecret(mac2, keyedHash16(key: cookie(secret, address), covered))
                || isSameSecret(mac2, keyedHash16(key: cookie(previousSecret, address), covered))
        else { return .askCookie }
        return draw(address, at: now) ? .welcome : .refuse
    }

    /// The handshake cookie with which an initiator proves that it receives at an address and port.
    /// It stays the same until this node's cookie secret rotates.
    mutating func cookie(
        for address: PeerAddress, at now: Instant, entropy: inout EntropyStream
    ) -> [UInt8] {
        rotate(at: now, entropy: &entropy)
        return cookie(secret, address)
    }

    private func cookie(_ secret: [UInt8], _ address: PeerAddress) -> [UInt8] {
        var writer = ByteWriter(reserving: 19)
        writer.write(address)
        return keyedHash16(key: secret, writer.bytes)
    }

    private mutating func rotate(at now: Instant, entropy: inout EntropyStream) {
        guard now >= secretUntil else { return }
        previousSecret = secret
        secret = entropy.next32().bytes
        secretUntil = now + ProtocolConstants.cookieLifetime
    }

    /// Applies the rate limit for incoming handshakes per IPv4 address or IPv6 /64. Loopback
    /// addresses cannot be spoofed and are shared by many nodes, so they are limited per port.
    private mutating func draw(_ address: PeerAddress, at now: Instant) -> Bool {
        if rates.isEmpty { rates = Array(repeating: Rate(), count: Limits.limiterCount) }
        var owner = address
        if !address.isLoopback { owner.port = 0 }
        if !address.isIPv4 { owner.low = address.isLoopback ? address.low : 0 }
        var mixer = SeededRandom(
            seed: owner.high ^ owner.low &* 0x9E37_79B9_7F4A_7C15 ^ UInt64(owner.port))
        let index = Int(mixer.next() % UInt64(rates.count))
        if rates[index].owner != owner {
            rates[index].owner = owner
            rates[index].bucket = TokenBucket(burst: 5, each: .milliseconds(50), at: now)
        }
        return rates[index].bucket.take(at: now)
    }
}

/// Counts events, such as incoming handshakes, in one-second windows for rate limiting.
struct SecondCounter {
    private var start = Instant.origin
    private var count = 0

    /// Counts an event for rate limiting, and returns the total in the current one-second window.
    mutating func add(at now: Instant) -> Int {
        if now.since(start) >= .seconds(1) { (start, count) = (now, 0) }
        count += 1
        return count
    }
}

extension SessionCore {
    mutating func sendCookie(
        _ index: UInt32, mac1: [UInt8], to address: PeerAddress, at now: Instant,
        into outbox: inout Outbox
    ) {
        let cookie = cookieGate.cookie(for: address, at: now, entropy: &context.entropy)
        let nonce = Array(context.entropy.next32().bytes.prefix(RandomNonceSealing.nonceByteCount))
        let key = ProtocolConstants.cookieKey(
            swarm: context.settings.swarm.digest, responder: keys.agreementKey)
        var writer = ByteWriter(packet: .cookie)
        writer.write(index)
        writer.write(nonce)
        writer.write(RandomNonceSealing.seal(cookie, authenticating: mac1, key: key, nonce: nonce))
        if context.send(writer.bytes, to: address, into: &outbox) {
            context.counters.cookiesSent += 1
        }
    }

    /// Appends WireGuard's mac2, the proof of a cookie, to an outgoing handshake initiation if the
    /// peer has sent a cookie that is still valid.
    mutating func sealWithCookie(_ slot: Int, at now: Instant) {
        guard var handshake = sessions.entries[slot].handshake, let cookie = handshake.cookie,
            handshake.cookieExpires > now
        else { return }
        let covered = Array(handshake.packet.dropLast(ProtocolConstants.macByteCount))
        handshake.packet = covered + keyedHash16(key: cookie, covered)
        sessions.entries[slot].handshake = handshake
    }

    /// Handles a cookie reply from a peer under load by resending the handshake initiation with
    /// proof of the cookie (WireGuard's mac2). The initiation is larger than the cookie reply, so
    /// it goes only to an address that was already dialed.
    mutating func receiveCookie(
        _ bytes: Span<UInt8>, from address: PeerAddress, at now: Instant, into outbox: inout Outbox
    ) {
        guard bytes.count == ProtocolConstants.cookieByteCount else {
            context.counters.droppedWrongSize += 1
            return
        }
        guard let slot = sessions.slot(of: readUInt32(bytes, at: 4)),
            let handshake = sessions.entries[slot].handshake,
            handshake.index == readUInt32(bytes, at: 4), !handshake.wasResent,
            let peerKey = sessions.entries[slot].record?.agreementKey
        else { return receiveLateReply(index: readUInt32(bytes, at: 4), at: now) }
        let mac1 = Array(handshake.packet.dropLast(16).suffix(16))
        let key = ProtocolConstants.cookieKey(
            swarm: context.settings.swarm.digest, responder: peerKey)
        guard
            let cookie = RandomNonceSealing.open(
                array(bytes, 32..<64), authenticating: mac1, key: key, nonce: array(bytes, 8..<32))
        else {
            context.counters.droppedUnauthentic += 1
            return
        }
        context.counters.cookiesReceived += 1
        sessions.entries[slot].handshake?.cookie = cookie
        // Expire five seconds before the secret does, to allow for the cookie's time in transit.
        sessions.entries[slot].handshake?.cookieExpires =
            now + (ProtocolConstants.cookieLifetime - .seconds(5))
        sessions.entries[slot].handshake?.wasResent = true
        sessions.entries[slot].handshake?.sentAt = now
        extendHandshake(slot, at: now)
        sealWithCookie(slot, at: now)
        let called = handshake.calledAddresses
        if let packet = sessions.entries[slot].handshake?.packet,
            let target = called.contains(address) ? address : called.first
        {
            _ = context.send(packet, to: target, into: &outbox)
        }
    }
}
