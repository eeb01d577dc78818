import Identity
package import Primitives
package import Wire

/// A model whose pieces are made of a seed: no arithmetic, but bytes that can be fetched.
package struct PieceModel: Sendable {
    package let signed: SignedManifest
    /// Of each piece, by root.
    package let chunks: [Digest: [[UInt8]]]
    let digests: [Digest: [Digest]]

    package var digest: Digest { signed.manifest.digest }
    package var pieces: [PieceEntry] { signed.manifest.pieces }
    package static let pieceByteCount = 10_000

    /// The same weights as another model, under a new name.
    package init(_ other: PieceModel, renamed name: String) {
        let manifest = ModelManifest(
            name: name, license: "", layerCount: other.signed.manifest.layerCount, hiddenSize: 4,
            shape: [], pieces: other.pieces)
        signed = SignedManifest(manifest, keys: .seeded(98, suite: .simulated))
        chunks = other.chunks
        digests = other.digests
    }

    /// Another model with a vision encoder added, under the same name.
    package init(seeing other: PieceModel, shape: [UInt8] = []) {
        let (text, encoder) = (other.signed.manifest, PieceModel(name: "encoder", layerCount: 1))
        let manifest = ModelManifest(
            version: 4, name: text.name, license: "", layerCount: text.layerCount, hiddenSize: 4,
            shape: shape, pieces: other.pieces + [encoder.pieces[0]])
        signed = SignedManifest(manifest, keys: .seeded(98, suite: .simulated))
        chunks = other.chunks.merging(encoder.chunks) { own, _ in own }
        digests = other.digests.merging(encoder.digests) { own, _ in own }
    }

    /// Whole chunks precede a short last one.
    package init(
        name: String, layerCount: Int, wholeChunkCount: Int = 0,
        lastByteCount: Int = pieceByteCount, version: UInt8 = 0
    ) {
        var chunks: [Digest: [[UInt8]]] = [:]
        var pieces: [PieceEntry] = []
        var digests: [Digest: [Digest]] = [:]
        let whole = (0..<wholeChunkCount).map { chunk in
            [UInt8](repeating: UInt8(chunk), count: Limits.chunkByteCount)
        }
        let wholeDigests = whole.map { Digest.of($0, for: .chunk) }
        for index in 0...layerCount {
            let bytes =
                Array(name.utf8.prefix(8))
                + [UInt8](
                    repeating: UInt8(index) &+ 64 &* version,
                    count: lastByteCount - min(8, name.utf8.count))
            let all = wholeDigests + [Digest.of(bytes, for: .chunk)]
            let root = PieceEntry.root(of: all)
            digests[root] = all
            let byteCount = wholeChunkCount * Limits.chunkByteCount + bytes.count
            pieces.append(PieceEntry(byteCount: UInt64(byteCount), root: root))
            chunks[root] = whole + [bytes]
        }
        let manifest = ModelManifest(
            name: name, license: "", layerCount: layerCount, hiddenSize: 4, shape: [],
            pieces: pieces)
        signed = SignedManifest(manifest, keys: .seeded(99, suite: .simulated))
        self.chunks = chunks
        self.digests = digests
    }
}
