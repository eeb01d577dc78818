import Pipelines
import Primitives

/// Lets the clients of a shared prefix cache send hashes in place of activations.
///
/// A client's hashes depend on its ID, and the cache's keys must not. So each client sends its
/// activations once, and the stage remembers both hashes of every token.
struct HashTranslations {
    /// Both hashes of the tokens of one finished request.
    private struct Entry {
        let origin: Digest
        let client: PrefixHashes
        let shared: [Digest]
        let until: Instant

        func serves(_ prefix: RowPrefix) -> Bool {
            origin == prefix.origin && client.origin == prefix.clientHashes?.origin
        }
    }

    /// The oldest requests are forgotten beyond these counts. The hashes take up to 16 MiB.
    private static let requestLimit = 64
    private static let tokenLimit = Limits.longCachePositionCount

    private var entries: [Entry] = []

    mutating func keep(_ prefix: RowPrefix, until: Instant) {
        guard let client = prefix.clientHashes else { return }
        entries.removeAll { $0.serves(prefix) && client.digests.starts(with: $0.client.digests) }
        entries.append(
            Entry(
                origin: prefix.origin, client: client, shared: prefix.hashes.digests, until: until))
        while entries.count > Self.requestLimit
            || entries.reduce(0, { $0 + $1.shared.count }) > Self.tokenLimit
        {
            entries.removeFirst()
        }
    }

    mutating func forget(at now: Instant) { entries.removeAll { $0.until <= now } }

    /// Whether the stage may understand the hashes of a request's client.
    func mayKnow(_ prefix: RowPrefix) -> Bool {
        prefix.clientHashes == nil || entries.contains { $0.serves(prefix) }
    }

    /// The shared hashes for a hashed step, if its client has sent those activations before.
    func translate(_ step: Step, in prefix: RowPrefix) -> [Digest]? {
        let entry = entries.last {
            $0.serves(prefix)
                && $0.client.digests.dropFirst(step.position).starts(with: step.hashes)
        }
        return entry.map { Array($0.shared[step.position..<step.position + step.rowCount]) }
    }
}
