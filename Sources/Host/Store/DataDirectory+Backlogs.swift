package import Identity
package import Platform
import Primitives

/// The file with a worker's backlogs: a random nonce, and their encryption under a key that follows
/// from the node's own.
extension DataDirectory {
    private static let backlogsLabel = Array("bored backlogs 1".utf8)

    private static func backlogsKey(of keys: NodeKeys) -> SealingKey {
        SealingKey(Digest.of(backlogsLabel + keys.agreementSecret.bytes, for: .token).bytes)
    }

    package var hasBacklogs: Bool { Files.byteCount(file("backlogs")) != nil }

    /// The saved backlogs, or nil if there are none or they are damaged.
    package func backlogs(of keys: NodeKeys) -> [UInt8]? {
        let count = RandomNonceSealing.nonceByteCount
        guard let bytes = try? Files.read(file("backlogs"), limit: Limits.savedBacklogByteCount)
        else { return nil }
        return RandomNonceSealing.open(
            Array(bytes.dropFirst(count)), authenticating: Self.backlogsLabel,
            key: Self.backlogsKey(of: keys), nonce: Array(bytes.prefix(count)))
    }

    package func removeBacklogs() throws(SystemError) { try Files.remove(file("backlogs")) }

    /// Saves backlogs, or removes the file if there are none.
    package func keep(backlogs: [UInt8], of keys: NodeKeys) throws(SystemError) {
        guard !backlogs.isEmpty else { return try removeBacklogs() }
        let nonce = SystemEntropy.bytes(RandomNonceSealing.nonceByteCount)
        let sealed = RandomNonceSealing.seal(
            backlogs, authenticating: Self.backlogsLabel, key: Self.backlogsKey(of: keys),
            nonce: nonce)
        try Files.write(nonce + sealed, to: file("backlogs"), mode: 0o600)
    }
}

extension Limits {
    /// The size of a worker's saved backlogs, which is above what the limits on those allow.
    fileprivate static let savedBacklogByteCount = 512 * 1_024 * 1_024
}
