internal import Identity
internal import Primitives

/// How pairing uses CPace: its inputs, and the keys that follow from it. The inviter is CPace's
/// initiator, so that the joiner is the first to confirm the key.
struct PairingExchange {
    /// The result of an exchange.
    struct Keys {
        /// The joiner's confirmation of the key.
        let tag: Bytes32
        fileprivate let sealingKey: SealingKey
        fileprivate let header: [UInt8]

        /// Encrypts a grant's payload, which is also the inviter's confirmation of the key.
        func seal(_ payload: [UInt8]) -> [UInt8] {
            Sealing.seal(payload, authenticating: header, key: sealingKey, counter: 0)
        }

        func open(_ sealed: [UInt8]) -> [UInt8]? {
            Sealing.open(sealed, authenticating: header, key: sealingKey, counter: 0)
        }
    }

    private static let channel = Array("BoredMesh pairing 1".utf8)

    private let party: CPace
    private let isInviter: Bool
    private let nonce: [UInt8]
    private let cookie: [UInt8]
    private let offerData: [UInt8]

    init(
        isInviter: Bool, code: ShortCode, nonce: [UInt8], cookie: [UInt8], offerID: UInt64,
        swarm: [UInt8], randomness: Bytes32
    ) {
        var writer = ByteWriter()
        writer.write(offerID)
        offerData = writer.bytes + swarm
        (self.isInviter, self.nonce, self.cookie) = (isInviter, nonce, cookie)
        party = CPace(
            isInviter ? .initiator : .responder, password: code.digits, channel: Self.channel,
            session: nonce + cookie, associatedData: isInviter ? offerData : [],
            randomness: randomness)
    }

    var share: Bytes32 { party.message.share }

    /// Nil if the peer's share is invalid.
    func keys(with share: Bytes32) -> Keys? {
        let peer = CPace.Message(share: share, associatedData: isInviter ? [] : offerData)
        guard let key = party.key(with: peer) else { return nil }
        let macKey = CPace.hash(Array("CPaceMac".utf8) + nonce + cookie + key)
        let joiner = isInviter ? peer : party.message
        return Keys(
            tag: Bytes32(SHA256.authenticate(joiner.encoded, key: macKey)),
            sealingKey: SealingKey(SHA256.authenticate(Array("bored grant".utf8), key: key)),
            header: PairingPacket.grant(cookie: cookie, sealed: []).encoded)
    }
}
