public import Identity
public import Primitives

/// A manifest's entry for one content-addressed piece: the embedding and output head, one layer,
/// the MTP layer or the vision encoder.
public struct PieceEntry: Hashable, Sendable {
    public var byteCount: UInt64
    /// A model piece's root hash, which identifies it: BLAKE2b-256 over the digests of its chunks,
    /// in order.
    public var root: Digest

    public init(byteCount: UInt64, root: Digest) {
        self.byteCount = byteCount
        self.root = root
    }

    public var chunkCount: Int {
        Int((byteCount + UInt64(Limits.chunkByteCount) - 1) / UInt64(Limits.chunkByteCount))
    }

    /// The size of one chunk of a model piece. Every chunk but the last is `Limits.chunkByteCount`
    /// long.
    public func byteCount(ofChunk index: Int) -> Int {
        let start = UInt64(index) * UInt64(Limits.chunkByteCount)
        return Int(min(UInt64(Limits.chunkByteCount), byteCount - start))
    }

    /// Whether `digests` are the chunk digests that this piece's root commits to.
    public func matches(chunkDigests: [Digest]) -> Bool {
        chunkDigests.count == chunkCount && Self.root(of: chunkDigests) == root
    }

    public static func root(of chunkDigests: [Digest]) -> Digest {
        Digest.of(chunkDigests.flatMap(\.bytes), for: .piece)
    }
}

/// Describes a model's shape and pieces. The manifest's digest identifies the model in the mesh.
public struct ModelManifest: Hashable, Sendable {
    /// The supported versions of the model manifest format. Nodes drop manifests of later versions,
    /// and so ignore models whose layers they can't compute. Version 2 marks newer architectures,
    /// version 3 newer weight formats, version 5 a shape of version 4, version 7 MiniMax M3, and
    /// version 8 the architectures, transforms and formats that came after it. A vision encoder
    /// makes versions 1 to 3 version 4, version 5 version 6, and version 8 version 9.
    public static let versions: ClosedRange<UInt8> = 1...9
    public static let visionVersion: UInt8 = 4

    /// Returns the version of a model with a vision encoder, given its version without one.
    public static func visionVersion(of version: UInt8) -> UInt8 {
        version <= visionVersion ? visionVersion : version < 8 ? 6 : 9
    }

    private static func hasVision(_ version: UInt8) -> Bool {
        version == visionVersion(of: version)
    }

    public let version: UInt8
    public let name: String
    public let license: String
    public let scheme: UInt8
    public let layerCount: Int
    /// The number of floats per position in the residual stream.
    public let hiddenSize: Int
    /// The model's architecture and hyperparameters, as the Transformers module encodes them. The
    /// network protocols treat them as opaque bytes.
    public let shape: [UInt8]
    /// A model's pieces in manifest order: the embedding and output head, then each layer, then the
    /// multi-token prediction (MTP) layer and the vision encoder if the model has them.
    public let pieces: [PieceEntry]
    public let encoded: [UInt8]
    public let digest: Digest

    public init(
        version: UInt8 = 1, name: String, license: String, layerCount: Int, hiddenSize: Int,
        shape: [UInt8],
        pieces: [PieceEntry]
    ) {
        precondition(layerCount <= Limits.layerCount && Self.versions.contains(version))
        precondition(Self.otherPieceCounts(version).contains(pieces.count - layerCount))
        self.version = version
        self.name = name
        self.license = license
        self.scheme = ArithmeticScheme.exact1.rawValue
        self.layerCount = layerCount
        self.hiddenSize = hiddenSize
        self.shape = shape
        self.pieces = pieces
        var writer = ByteWriter(reserving: 256 + 42 * pieces.count)
        writer.write(version)
        writer.write(scheme)
        writer.writeString(name)
        writer.writeString(license)
        writer.writeVarint(layerCount)
        writer.writeVarint(hiddenSize)
        writer.writeBlob(shape)
        for piece in pieces {
            writer.writeVarint(piece.byteCount)
            writer.write(piece.root)
        }
        encoded = writer.bytes
        digest = Digest.of(encoded, for: .manifest)
    }

    public init(decoding bytes: [UInt8]) throws(WireError) {
        guard bytes.count <= Limits.manifestByteCount else { throw .overLimit }
        var reader = ByteReader(bytes)
        version = try reader.readUInt8()
        guard Self.versions.contains(version) else { throw .invalid }
        scheme = try reader.readUInt8()
        // This node could not reproduce the bits of a model in an unknown arithmetic scheme.
        guard ArithmeticScheme(rawValue: scheme) != nil else { throw .invalid }
        name = try reader.readString(limit: Limits.modelNameByteCount)
        license = try reader.readString(limit: Limits.modelNameByteCount)
        layerCount = try reader.readCount(limit: Limits.layerCount)
        hiddenSize = try reader.readCount(limit: 1 << 20)
        shape = try reader.readBlob(limit: Limits.shapeByteCount)
        var pieces: [PieceEntry] = []
        let others = Self.otherPieceCounts(version)
        while pieces.count < layerCount + (reader.isAtEnd ? others.lowerBound : others.upperBound) {
            let byteCount = try reader.readVarint()
            guard byteCount > 0, byteCount < 1 << 40 else { throw .overLimit }
            pieces.append(PieceEntry(byteCount: byteCount, root: try reader.read32(Digest.self)))
        }
        try reader.finish()
        guard layerCount > 0, hiddenSize > 0, !name.isEmpty, (name + license).isPlain else {
            throw .invalid
        }
        self.pieces = pieces
        encoded = bytes
        digest = Digest.of(bytes, for: .manifest)
    }

    /// How many pieces other than layers a manifest of the given version may list.
    private static func otherPieceCounts(_ version: UInt8) -> ClosedRange<Int> {
        version == 1 ? 1...1 : hasVision(version) ? 2...3 : 1...2
    }

    /// Whether two models differ at most in name and license, and so compute the same results.
    public func hasSameWeights(as other: ModelManifest) -> Bool {
        pieces == other.pieces && shape == other.shape && version == other.version
            && (layerCount, hiddenSize, scheme) == (
                other.layerCount, other.hiddenSize, other.scheme
            )
    }

    /// The manifest's entry for the piece that holds the given layer's weights.
    public func piece(ofLayer layer: Int) -> PieceEntry { pieces[layer + 1] }

    public var layerPieces: ArraySlice<PieceEntry> { pieces[1...layerCount] }

    /// The index of the multi-token prediction (MTP) piece, or nil if the model has none. Clients
    /// use this layer to draft tokens, and can generate without it.
    public var mtpIndex: Int? {
        (visionIndex ?? pieces.count) > layerCount + 1 ? layerCount + 1 : nil
    }

    /// The index of the vision encoder's piece, or nil if the model accepts only text. Clients need
    /// it only for prompts with images.
    public var visionIndex: Int? { Self.hasVision(version) ? pieces.count - 1 : nil }
}

/// A manifest signed by the key that imported the model. The model's digest covers only the
/// manifest, so two users who import the same file get the same model.
public struct SignedManifest: Hashable, Sendable {
    public let manifest: ModelManifest
    public let publisher: PublicKey
    public let signature: Signature

    public init(_ manifest: ModelManifest, keys: NodeKeys) {
        self.manifest = manifest
        publisher = keys.signingKey
        signature = keys.sign(manifest.encoded)
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        manifest = try ModelManifest(
            decoding: try reader.readBlob(limit: Limits.manifestByteCount))
        publisher = try reader.read32(PublicKey.self)
        signature = Signature(try reader.readBytes(64))
    }

    public func write(into writer: inout ByteWriter) {
        writer.writeBlob(manifest.encoded)
        writer.write(publisher)
        writer.write(signature.bytes)
    }

    public func isAuthentic(suite: CryptoSuite) -> Bool {
        suite.verify(signature, of: manifest.encoded, by: publisher)
    }
}
