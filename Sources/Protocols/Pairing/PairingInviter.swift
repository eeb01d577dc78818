public import Identity
public import Primitives

/// The inviting side of pairing: it holds offers, and hands each one's payload to the first
/// computer that proves that it knows the short code.
///
/// A request leaves no state. Its cookie and scalar are derived from the offer's key, so a flood of
/// requests can't displace an exchange. Only a proof tests a guess, and a cookie is good for one.
public struct PairingInviter: Sendable {
    public struct Counters: NamedCounters, Hashable {
        public var offers: UInt64 = 0
        public var granted: UInt64 = 0
        public var wrongGuesses: UInt64 = 0
        /// Packets that were malformed, for no offer, from another network, or beyond the rate.
        public var dropped: UInt64 = 0

        public var named: KeyValuePairs<String, UInt64> {
            [
                "offers": offers, "granted": granted, "wrongGuesses": wrongGuesses,
                "dropped": dropped,
            ]
        }
    }

    private enum State: Sendable {
        /// - Parameter wrong: The cookies of the wrong guesses.
        case open(key: [UInt8], payload: [UInt8], wrong: [[UInt8]])
        /// The grant is kept, in case it was lost.
        case used(cookie: [UInt8], by: PeerAddress, grant: PairingPacket)
        case locked
        case withdrawn
    }

    private struct Offer: Sendable {
        let code: ShortCode
        let id: UInt64
        let swarm: [UInt8]
        let listedCode: NodeID
        let expiry: Instant
        var state: State

        /// Why the offer has ended. Nil while it is open.
        var refusal: PairingRefusal? {
            switch state {
            case .open: nil
            case .used: .used
            case .locked: .locked
            case .withdrawn: .withdrawn
            }
        }

        func exchange(nonce: [UInt8], cookie: [UInt8], key: [UInt8]) -> PairingExchange {
            PairingExchange(
                isInviter: true, code: code, nonce: nonce, cookie: cookie, offerID: id,
                swarm: swarm, randomness: Bytes32(SHA256.authenticate([1] + cookie, key: key)))
        }
    }

    public private(set) var counters = Counters()
    private var offers: [Offer] = []
    private var responses = TokenBucket(
        burst: PairingSettings.responseBurstCount, each: PairingSettings.responseInterval,
        at: .origin)

    public init() {}

    public var isEmpty: Bool { offers.isEmpty }

    public func hasRoom(at now: Instant) -> Bool {
        offers.count { $0.refusal == nil && now < $0.expiry } < Limits.pairingOfferCount
    }

    /// Opens an offer, and returns its code. Nil if there is no room, or the payload is too long.
    ///
    /// - Parameters:
    ///   - listedCode: The ID of the payload's code on the member list.
    ///   - seed: Secret and uniformly random.
    public mutating func offer(
        _ payload: [UInt8], listedAs listedCode: NodeID, in swarm: SwarmKey, seed: Bytes32,
        at now: Instant
    ) -> ShortCode? {
        expire(at: now)
        guard hasRoom(at: now), payload.count <= Limits.pairingPayloadByteCount else { return nil }
        if offers.count == Limits.pairingOfferCount,
            let ended = offers.firstIndex(where: { $0.refusal != nil })
        {
            offers.remove(at: ended)
        }
        var entropy = EntropyStream(seed: seed)
        var selector: UInt16
        repeat {
            selector = UInt16(entropy.nextUInt64() % ShortCode.selectorCount)
        } while index(of: selector) != nil
        let code = ShortCode(selector: selector, randomness: entropy.nextUInt64())
        offers.append(
            Offer(
                code: code, id: entropy.nextUInt64(), swarm: swarm.pairingPrefix,
                listedCode: listedCode, expiry: now + PairingSettings.offerLifetime,
                state: .open(key: entropy.next32().bytes, payload: payload, wrong: [])))
        counters.offers += 1
        return code
    }

    /// The listed code that a short code stands for, if it is one of this inviter's.
    public func listedCode(of code: ShortCode) -> NodeID? {
        offers.first { $0.code == code }?.listedCode
    }

    /// Why the offer of a listed code has ended. Nil while it is open.
    public func end(ofOfferOf listedCode: NodeID) -> PairingRefusal? {
        guard let offer = offers.first(where: { $0.listedCode == listedCode }) else {
            return .withdrawn
        }
        return offer.refusal
    }

    /// Ends the offers whose listed codes were revoked.
    public mutating func withdraw(where isRevoked: (NodeID) -> Bool) {
        for index in offers.indices where isRevoked(offers[index].listedCode) {
            offers[index].state = .withdrawn
        }
    }

    /// Forgets the offers whose time is up.
    public mutating func expire(at now: Instant) { offers.removeAll { $0.expiry <= now } }

    /// Handles a datagram, and returns the response to its source, if any.
    ///
    /// - Parameter isOnLink: Whether the source is in one of this computer's subnets.
    public mutating func receive(
        _ bytes: [UInt8], from source: PeerAddress, isOnLink: Bool, at now: Instant
    ) -> [UInt8]? {
        expire(at: now)
        var response: PairingPacket?
        switch source.isPrivate || isOnLink ? PairingPacket(decoding: bytes) : nil {
        case .request(let nonce, let selector):
            guard let index = index(of: selector), responses.take(at: now) else { break }
            response = describe(offers[index], nonce: nonce, to: source)
        case .proof(let nonce, let selector, let cookie, let share, let tag):
            guard let index = index(of: selector), responses.take(at: now) else { break }
            response = judge(index, nonce: nonce, cookie: cookie, share, tag, from: source)
        case .offer, .grant, .refusal, nil: break
        }
        if response == nil { counters.dropped += 1 }
        return response?.encoded
    }

    private func index(of selector: UInt16) -> Int? {
        offers.firstIndex { $0.code.selector == selector }
    }

    private func describe(_ offer: Offer, nonce: [UInt8], to source: PeerAddress) -> PairingPacket?
    {
        guard case .open(let key, _, _) = offer.state else {
            return offer.refusal.map { .refusal(echo: nonce, offerID: offer.id, $0) }
        }
        let cookie = Self.cookie(nonce: nonce, source, key: key)
        let share = offer.exchange(nonce: nonce, cookie: cookie, key: key).share
        return .offer(
            nonce: nonce, .init(id: offer.id, swarm: offer.swarm, cookie: cookie, share: share))
    }

    private mutating func judge(
        _ index: Int, nonce: [UInt8], cookie: [UInt8], _ share: Bytes32, _ tag: Bytes32,
        from source: PeerAddress
    ) -> PairingPacket? {
        let offer = offers[index]
        switch offer.state {
        case .used(cookie, source, let grant): return grant
        case .used, .locked, .withdrawn: break
        case .open(let key, let payload, let wrong):
            guard isSameSecret(cookie, Self.cookie(nonce: nonce, source, key: key)) else {
                return nil
            }
            guard !wrong.contains(cookie) else { break }
            let keys = offer.exchange(nonce: nonce, cookie: cookie, key: key).keys(with: share)
            if let keys, isSameSecret(keys.tag.bytes, tag.bytes) {
                let grant = PairingPacket.grant(cookie: cookie, sealed: keys.seal(payload))
                offers[index].state = .used(cookie: cookie, by: source, grant: grant)
                counters.granted += 1
                return grant
            }
            counters.wrongGuesses += 1
            offers[index].state =
                wrong.count + 1 < Limits.pairingGuessCount
                ? .open(key: key, payload: payload, wrong: wrong + [cookie]) : .locked
        }
        return .refusal(echo: cookie, offerID: offer.id, offers[index].refusal ?? .wrong)
    }

    /// Only a computer that receives at the address learns this, so a proof validates its source.
    private static func cookie(nonce: [UInt8], _ address: PeerAddress, key: [UInt8]) -> [UInt8] {
        var writer = ByteWriter()
        writer.write([0] + nonce)
        writer.write(address)
        return Array(
            SHA256.authenticate(writer.bytes, key: key).prefix(PairingPacket.nonceByteCount))
    }
}

extension SwarmKey {
    var pairingPrefix: [UInt8] { Array(digest.bytes.prefix(PairingPacket.swarmByteCount)) }
}
