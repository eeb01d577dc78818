import Identity
import Platform
import Primitives
import Store

/// A node's public keys. The installed service saves them in `key.pub`, so that `bored key` can
/// show them to users who cannot read its secret keys.
struct PublicKeys {
    let signingKey: PublicKey
    let agreementKey: PublicKey
    let puzzleNonce: UInt64

    var id: NodeID { Puzzle.nodeID(of: signingKey, nonce: puzzleNonce) }

    init(_ keys: NodeKeys) {
        (signingKey, agreementKey, puzzleNonce) = (
            keys.signingKey, keys.agreementKey, keys.puzzleNonce
        )
    }

    /// Reads a node's public keys from its data directory. Returns nil if it has not saved them.
    init?(savedIn folder: String) {
        let words = (Files.text(folder + "/key.pub") ?? "").split(separator: " ")
        guard words.count == 3, let signing = Bytes32(hexadecimal: words[0]),
            let agreement = Bytes32(hexadecimal: words[1]), let nonce = UInt64(words[2])
        else { return nil }
        (signingKey, agreementKey, puzzleNonce) = (PublicKey(signing), PublicKey(agreement), nonce)
    }

    func save(in directory: DataDirectory) throws {
        let text = "\(signingKey) \(agreementKey) \(puzzleNonce)\n"
        try Files.write(Array(text.utf8), to: directory.file("key.pub"), isDurable: false)
    }
}
