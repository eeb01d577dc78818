public import Identity
public import Primitives
public import Wire

/// The models of a curated swarm, and the oldest release that may serve them.
public struct CuratedCatalog: Hashable, Sendable {
    public struct Model: Hashable, Sendable {
        public var signed: SignedManifest
        /// The Hugging Face repository and commit, as `bored pull` takes them.
        public var source: String

        public init(_ signed: SignedManifest, source: String) {
            (self.signed, self.source) = (signed, source)
        }

        public var manifest: ModelManifest { signed.manifest }
        public var byteCount: UInt64 { manifest.pieces.reduce(0) { $0 + $1.byteCount } }
        /// The repository without its commit.
        public var origin: String { ModelName.origin(String(source.prefix { $0 != "@" })) ?? "" }

        /// The repository, with or without its owner, its commit, and its file or a tag from the
        /// file's name. A model's successor thereby takes over its name.
        public var aliases: [String] {
            let pin = source.lowercased().drop { $0 != "@" }
            let (commit, file) = (pin.prefix { $0 != ":" }, pin.drop { $0 != ":" }.dropFirst())
            let words = file.split { ".-_/".contains($0) }
            // A tag has up to four words, as in UD-Q4_K_XL.
            let tags = words.indices.flatMap { first in
                words[first...].prefix(4).map { ":" + file[words[first].startIndex..<$0.endIndex] }
            }
            let endings = file.isEmpty ? [""] : ["", ":\(file)"] + tags.map { String($0) }
            return [origin[...], origin.drop { $0 != "/" }.dropFirst()].flatMap { repository in
                ["", commit, commit.prefix(8)].flatMap { revision in
                    endings.map { "\(repository)\(revision)\($0)" }
                }
            }
        }
    }

    private static let sourceByteLimit = 1_024

    public var minimumVersion = SoftwareVersion(0, 0, 0)
    public var models: [Model] = []
    public var keys = CuratorKeys()

    public init() {}

    /// Reads the catalog in a curator's policy. Later fields are ignored.
    public init(in policy: SignedPolicy) throws(WireError) {
        var reader = ByteReader(policy.rules)
        try self.init(from: &reader)
    }

    /// Reads up to the countersignature.
    private init(from reader: inout ByteReader) throws(WireError) {
        minimumVersion = SoftwareVersion(
            try reader.readUInt8(), try reader.readUInt8(), try reader.readUInt8())
        for _ in 0..<(try reader.readCount(limit: Limits.modelsPerNode)) {
            let model = Model(
                try SignedManifest(from: &reader),
                source: try reader.readString(limit: Self.sourceByteLimit))
            guard model.source.isPlain, !names.contains(model.manifest.name) else { throw .invalid }
            models.append(model)
        }
        if !reader.isAtEnd { keys = try CuratorKeys(from: &reader) }
    }

    /// - Parameter current: The last of `keys`, if there are any.
    public func signed(sequence: UInt64, by curator: NodeKeys, and current: NodeKeys? = nil)
        -> SignedPolicy
    {
        var writer = ByteWriter()
        writer.write(minimumVersion.numbers)
        writer.writeVarint(models.count)
        for model in models {
            model.signed.write(into: &writer)
            writer.writeString(model.source)
        }
        if keys.count > 0 {
            keys.write(into: &writer)
            writer.write((current ?? curator).sign(Self.message(sequence, writer.bytes)).bytes)
        }
        return SignedPolicy(sequence: sequence, payment: nil, rules: writer.bytes, fleet: curator)
    }

    private static func message(_ sequence: UInt64, _ rules: [UInt8]) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(sequence)
        return Array("bored catalog".utf8) + writer.bytes + rules
    }

    /// Whether a policy may replace this catalog: no key that has been replaced can make one that
    /// does. The policy's own signature and sequence are not checked.
    public func accepts(
        _ policy: SignedPolicy, in swarm: CuratedSwarm, suite: CryptoSuite = .sodium
    ) -> Bool {
        var reader = ByteReader(policy.rules)
        guard let next = try? CuratedCatalog(from: &reader), let key = next.keys.current else {
            return keys.count == 0
        }
        let before = policy.rules.dropLast(reader.remaining)
        guard let signature = try? reader.readBytes(64) else { return false }
        let rules = Array(before + policy.rules.suffix(reader.remaining))
        return next.keys.extend(keys, of: swarm, suite: suite)
            && suite.verify(Signature(signature), of: Self.message(policy.sequence, rules), by: key)
    }

    public var isClosed: Bool { models.isEmpty }
    public var names: [String] { models.map(\.manifest.name) }

    public subscript(digest: Digest) -> Model? { models.first { $0.manifest.digest == digest } }

    /// The model that a word means: its name, its digest, or its repository with any tag.
    public func model(meantBy word: String) -> Model? {
        ModelName.find(
            word, among: models, by: \.manifest.name, origin: \.origin, aliases: \.aliases,
            digest: \.manifest.digest.description
        ).first
    }

    /// Whether a node of this version may serve. One that reports none counts as the oldest.
    public func admits(_ version: SoftwareVersion?) -> Bool {
        !(version?.numbers ?? [0, 0, 0]).lexicographicallyPrecedes(minimumVersion.numbers)
    }
}
