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
    private var hashes: PrefixHashes
    /// A request's prefix cache keys: for each position, the hash of all input activations up to
    /// it. Empty if the KV cache migrated from another node.
    private(set) var digests: [Digest] = []
    /// The root of the keys that come from cache tags. Tags are secret, so it names no client.
    let tagOrigin: Digest
    private let layers: LayerRange
    /// Whether the keys come from cache tags. They then run ahead of a prompt, and lag a response.
    private(set) var isTagged = false

    /// Starts the chain of prefix cache keys for a request, seeded with its client, that client's
    /// customer, the model and the layers.
    ///
    /// - Parameters:
    ///   - isLong: whether the long-context RoPE factors apply, which give different results for
    ///     the same activations.
    ///   - hasImageValues: whether the request's tokens carry image values, which makes their
    ///     cached outputs wider.
    init(
        _ request: RequestID, model: Digest, layers: LayerRange, precision: Precision,
        isLong: Bool, hasImageValues: Bool, customer: CustomerID
    ) {
        hashes = PrefixHashes(
            entry: request.entry, model: model, layer: layers.lower,
            precision: precision)
        let format = [precision.rawValue, isLong ? 1 : 0, hasImageValues ? 1 : 0]
        (tagOrigin, self.layers) = (Digest.of(model.bytes + format, for: .prefix), layers)
        var scope = ByteWriter()
        scope.write(Digest.of(hashes.origin, layers.upper, for: .prefix))
        scope.write(customer.rawValue)
        if hasImageValues { scope.write(UInt8(1)) }
        let end = Digest.of(scope.bytes, for: .prefix)
        origin = isLong ? Digest.of(end, 1, for: .prefix) : end
    }

    /// Computes and returns the prefix cache keys for a step's tokens from their activations,
    /// replacing the request's keys from the step's position on.
    mutating func add(_ step: Step) -> [Digest] {
        guard hash(step) else { return [] }
        for hash in hashes.digests[step.position...] {
            // Mix in the origin, so that no client can look up pages with another client's hashes.
            digests.append(Digest.of(origin.bytes + hash.bytes, for: .prefix))
        }
        return Array(digests[step.position...])
    }

    /// Computes and returns the prefix cache keys for a step in which some tokens attend to the
    /// next one (`joins`). Each key covers all activations up to the end of its token's image.
    mutating func add(_ step: Step, joins: [Bool]) -> [Digest] {
        guard hash(step) else { return [] }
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

    /// Extends the keys by cache tags. The first tags replace any keys from activations.
    mutating func add(tags: [UInt64]) {
        if !exchange(&isTagged, with: true) { digests = [] }
        let first = Digest.of(tagOrigin, layers.lower << 16 | layers.upper, for: .prefix)
        for tag in tags {
            var link = ByteWriter(reserving: 40)
            link.write(digests.last ?? first)
            link.write(tag)
            digests.append(Digest.of(link.bytes, for: .prefix))
        }
    }

    /// Replaces the hashes from a step's position on. Returns false if they can't be known.
    private mutating func hash(_ step: Step) -> Bool {
        guard step.position <= digests.count else { return false }
        truncate(to: step.position)
        hashes.add(step)
        return true
    }

    /// Removes a request's prefix cache keys from `position` on, when its tokens are rolled back.
    mutating func truncate(to position: Int) {
        guard !isTagged else { return }
        hashes.truncate(to: position)
        digests.removeLast(max(0, digests.count - position))
    }
}
