import Identity
import Pipelines
import Primitives

/// The prefix hashes of a request's activations, which are the keys of the prefix cache. Requests
/// from one client and customer to the same layers share pages as far as their activations are
/// equal.
struct RowPrefix {
    /// The root of a request's prefix cache keys: a hash shared by all requests from one client and
    /// customer to the same layers.
    let origin: Digest
    private(set) var hashes: PrefixHashes
    /// In a cache that several clients share, the hashes by which this one knows the same rows.
    private(set) var clientHashes: PrefixHashes?
    /// A request's prefix cache keys: for each position, the hash of all input activations up to
    /// it. Empty if the KV cache migrated from another node.
    private(set) var digests: [Digest] = []

    /// Starts the chain of prefix cache keys for a request, seeded with its client, that client's
    /// customer, the model and the layers.
    ///
    /// - Parameters:
    ///   - isLong: whether the long-context RoPE factors apply, which give different results for
    ///     the same activations.
    ///   - hasImageValues: whether the request's tokens carry image values, which makes their
    ///     cached outputs wider.
    ///   - cacheOwner: the ID that stands for the client in a shared cache.
    init(
        _ request: RequestID, model: Digest, layers: LayerRange, precision: Precision,
        isLong: Bool, hasImageValues: Bool, customer: CustomerID, cacheOwner: NodeID?
    ) {
        hashes = PrefixHashes(
            entry: cacheOwner ?? request.entry, model: model, layer: layers.lower,
            precision: precision)
        if cacheOwner != nil {
            clientHashes = PrefixHashes(
                entry: request.entry, model: model, layer: layers.lower, precision: precision)
        }
        var scope = ByteWriter()
        scope.write(Digest.of(hashes.origin, layers.upper, for: .prefix))
        scope.write(customer.rawValue)
        if hasImageValues { scope.write(UInt8(1)) }
        let end = Digest.of(scope.bytes, for: .prefix)
        origin = isLong ? Digest.of(end, 1, for: .prefix) : end
    }

    /// Computes and returns the prefix cache keys for a step's tokens from their activations,
    /// replacing the request's keys from the step's position on.
    mutating func add(_ step: Step, using known: HashTranslations) -> [Digest] {
        guard hash(step, using: known) else { return [] }
        for hash in hashes.digests[step.position...] {
            // Mix in the origin, so that no client can look up pages with another client's hashes.
            digests.append(Digest.of(origin.bytes + hash.bytes, for: .prefix))
        }
        return Array(digests[step.position...])
    }

    /// Computes and returns the prefix cache keys for a step in which some tokens attend to the
    /// next one (`joins`). Each key covers all activations up to the end of its token's image.
    mutating func add(_ step: Step, joins: [Bool], using known: HashTranslations) -> [Digest] {
        guard hash(step, using: known) else { return [] }
        var last = -1
        for row in joins.indices {
            if last < row { last = joins[row...].firstIndex(of: false) ?? joins.count - 1 }
            var key = ByteWriter()
            // Chain the keys, because a step may overwrite the end of an earlier step's image.
            key.write(digests.last ?? origin)
            key.write(hashes.digests[step.position + last])
            key.writeVarint(last - row)
            digests.append(Digest.of(key.bytes, for: .prefix))
        }
        return Array(digests[step.position...])
    }

    /// Replaces the hashes from a step's position on. Returns false if they can't be known.
    private mutating func hash(_ step: Step, using known: HashTranslations) -> Bool {
        guard step.position <= digests.count else { return false }
        truncate(to: step.position)
        var shared = step
        if step.isHashed, clientHashes != nil {
            guard let translated = known.translate(step, in: self) else { return false }
            shared.hashes = translated
        }
        hashes.add(shared)
        clientHashes?.add(step)
        return true
    }

    /// Removes a request's prefix cache keys from `position` on, when its tokens are rolled back.
    mutating func truncate(to position: Int) {
        hashes.truncate(to: position)
        clientHashes?.truncate(to: position)
        digests.removeLast(max(0, digests.count - position))
    }
}
