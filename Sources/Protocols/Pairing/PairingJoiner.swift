public import Identity
public import Primitives

/// The joining side of pairing: it asks the candidates which of them has the short code's offer,
/// and proves to that one that it knows the code.
///
/// It makes at most one proof, so an impostor can test at most one guess.
public struct PairingJoiner: Sendable {
    public enum Outcome: Hashable, Sendable {
        case granted([UInt8], from: PeerAddress)
        case refused(PairingRefusal)
        /// No candidate has an offer with the code's selector.
        case notFound
        /// Several have one, and none was tried.
        case contested
        /// The offer is for another swarm than the required one, and was not tried.
        case otherSwarm
        /// The inviter did not confirm the key. The code may be used up.
        case unconfirmed
    }

    public struct Datagram: Hashable, Sendable {
        public var bytes: [UInt8]
        public var target: PeerAddress
    }

    private enum State: Sendable {
        case asking
        /// One offer is known. Another computer may still claim the selector.
        case gathering(offerID: UInt64, Claim)
        case proving(Datagram, cookie: [UInt8], PairingExchange.Keys)
        case finished(Outcome)
    }

    /// A candidate's response to the request.
    private enum Claim: Sendable {
        case open(PairingPacket.Offer, at: PeerAddress)
        case ended(PairingRefusal)
    }

    private let code: ShortCode
    private let candidates: [PeerAddress]
    private let requiredSwarm: SwarmKey?
    private let nonce: [UInt8]
    private let randomness: Bytes32
    private var state = State.asking
    private var nextSend: Instant
    /// When the current state ends.
    private var end: Instant

    /// - Parameters:
    ///   - requiredSwarm: The only swarm that this computer may join, if it is bound to one.
    ///   - seed: Secret and uniformly random.
    public init(
        _ code: ShortCode, candidates: [PeerAddress], requiredSwarm: SwarmKey?, seed: Bytes32,
        at now: Instant
    ) {
        var entropy = EntropyStream(seed: seed)
        nonce = Array(entropy.next32().bytes.prefix(PairingPacket.nonceByteCount))
        randomness = entropy.next32()
        (self.code, self.requiredSwarm) = (code, requiredSwarm)
        self.candidates = Array(candidates.prefix(Limits.pairingCandidateCount))
        (nextSend, end) = (now, now + PairingSettings.requestTime)
    }

    public var outcome: Outcome? { if case .finished(let outcome) = state { outcome } else { nil } }

    public var nextDeadline: Instant { outcome == nil ? min(nextSend, end) : .never }

    /// Runs the timers, and returns the datagrams to send.
    public mutating func fire(at now: Instant) -> [Datagram] {
        if end <= now { advance(at: now) }
        guard nextSend <= now else { return [] }
        nextSend = now + PairingSettings.repeatInterval
        switch state {
        case .asking, .gathering:
            let request = PairingPacket.request(nonce: nonce, selector: code.selector).encoded
            return candidates.map { Datagram(bytes: request, target: $0) }
        case .proving(let proof, _, _): return [proof]
        case .finished: return []
        }
    }

    /// Handles a datagram. One that does not belong to this exchange is ignored.
    public mutating func receive(_ bytes: [UInt8], from source: PeerAddress, at now: Instant) {
        guard candidates.contains(source), let packet = PairingPacket(decoding: bytes) else {
            return
        }
        switch (packet, state) {
        case (.offer(nonce, let offer), _): note(.open(offer, at: source), of: offer.id, at: now)
        case (.refusal(nonce, let id, let reason), _): note(.ended(reason), of: id, at: now)
        case (.grant(let echo, let sealed), .proving(let proof, let cookie, let keys))
        where echo == cookie:
            guard let payload = keys.open(sealed) else { return }
            state = .finished(.granted(payload, from: proof.target))
        case (.refusal(let echo, _, let reason), .proving(_, let cookie, _)) where echo == cookie:
            state = .finished(.refused(reason))
        default: break
        }
    }

    private mutating func note(_ claim: Claim, of offerID: UInt64, at now: Instant) {
        switch state {
        case .asking:
            state = .gathering(offerID: offerID, claim)
            end = now + PairingSettings.gatherTime
        case .gathering(let known, _): if known != offerID { state = .finished(.contested) }
        case .proving, .finished: break
        }
    }

    private mutating func advance(at now: Instant) {
        switch state {
        case .asking: state = .finished(.notFound)
        case .gathering(_, .ended(let reason)): state = .finished(.refused(reason))
        case .gathering(_, .open(let offer, let address)):
            state = prove(to: offer, at: address)
            (nextSend, end) = (now, now + PairingSettings.proofTime)
        case .proving: state = .finished(.unconfirmed)
        case .finished: break
        }
    }

    private func prove(to offer: PairingPacket.Offer, at address: PeerAddress) -> State {
        if let requiredSwarm, requiredSwarm.pairingPrefix != offer.swarm {
            return .finished(.otherSwarm)
        }
        let exchange = PairingExchange(
            isInviter: false, code: code, nonce: nonce, cookie: offer.cookie, offerID: offer.id,
            swarm: offer.swarm, randomness: randomness)
        guard let keys = exchange.keys(with: offer.share) else { return .finished(.unconfirmed) }
        let proof = PairingPacket.proof(
            nonce: nonce, selector: code.selector, cookie: offer.cookie, share: exchange.share,
            tag: keys.tag)
        return .proving(Datagram(bytes: proof.encoded, target: address), cookie: offer.cookie, keys)
    }
}
