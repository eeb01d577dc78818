import Glibc
public import Identity
package import Platform
import Primitives

/// A file of a data directory that decides who may use the computer. If it were simply lost, the
/// computer would look like one on which nobody had decided anything.
///
/// So each has a spare, `spare-NAME`, with the same bytes and a checksum. Readers go by both, and
/// can tell a file that was lost from one that never existed.
public struct AccessFile: Sendable {
    public enum Kind: Hashable, Sendable {
        /// The invite codes of the computer's own swarm, and of a curated one.
        case joined, curated
        case members(Fleet)
        case revocations, earlierRevocations
        case policy, earlierPolicies
    }

    public enum Condition: Hashable, Sendable {
        /// The file and its spare agree, or neither exists.
        case sound
        /// There is no spare yet, as after an upgrade.
        case unspared
        /// One of the two is damaged, missing or out of date, and the other makes up for it.
        case repairable
        case lost
    }

    /// What the file and its spare contain. A file that can't be read counts as empty.
    public struct Contents: Hashable, Sendable {
        public fileprivate(set) var own: [UInt8]?
        /// Nil if the spare is missing or damaged.
        public fileprivate(set) var spare: [UInt8]?
        fileprivate var hasSpare = false

        public var exists: Bool { own != nil || hasSpare }
        /// The distinct contents, the spare's first. The file's own may be damaged.
        public var versions: [[UInt8]] { [spare, own == spare ? nil : own].compactMap(\.self) }

        /// - Parameters:
        ///   - isWellFormed: Whether bytes are what an earlier release might have written.
        ///   - isGenuine: Whether a checksum or a signature shows that they are undamaged.
        public func condition(
            isWellFormed: ([UInt8]) -> Bool, isGenuine: ([UInt8]) -> Bool
        ) -> Condition {
            if spare != nil { return own == spare ? .sound : .repairable }
            guard let own else { return hasSpare ? .lost : .sound }
            if hasSpare { return isGenuine(own) ? .repairable : .lost }
            return isWellFormed(own) ? .unspared : .lost
        }
    }

    public static let sparePrefix = "spare-"
    private static let checksumByteCount = 32

    public let kind: Kind
    private let folder: String

    public init(_ kind: Kind, in folder: String) { (self.kind, self.folder) = (kind, folder) }

    public var name: String {
        switch kind {
        case .joined: "joined"
        case .curated: "curated"
        case .members(let fleet): "members-\(fleet.key.description.prefix(16))"
        case .revocations: "revoked"
        case .earlierRevocations: "revoked-earlier"
        case .policy: "policy"
        case .earlierPolicies: "policy-earlier"
        }
    }

    private var mode: mode_t {
        switch kind {
        case .joined: 0o600
        case .members: 0o640
        case .curated, .revocations, .earlierRevocations, .policy, .earlierPolicies: 0o644
        }
    }

    private var path: String { folder + "/" + name }
    private var sparePath: String { folder + "/" + Self.sparePrefix + name }

    public var exists: Bool { Files.stamp(path) != nil || Files.stamp(sparePath) != nil }

    public func read() -> Contents {
        read { try? FileBytes.read($0, limit: Limits.fleetFileByteCount) }
    }

    /// - Parameter readFile: Returns a file's contents, or nil if they can't be read.
    public func read(using readFile: (String) -> [UInt8]?) -> Contents {
        func once() -> Contents {
            let (spare, own) = (bytes(at: sparePath), bytes(at: path))
            let body = spare.map { Array($0.dropLast(Self.checksumByteCount)) }
            return Contents(
                own: own, spare: body.map(Self.checksummed) == spare ? body : nil,
                hasSpare: spare != nil)
        }
        func bytes(at path: String) -> [UInt8]? {
            // A file may have appeared since the first attempt.
            readFile(path) ?? (Files.stamp(path) == nil ? nil : readFile(path) ?? [])
        }
        // The two can seem to differ because a writer came between the reads.
        let first = once()
        return first.hasSpare && first.own != first.spare ? once() : first
    }

    /// Replaces the file and its spare. Wherever this is interrupted, one of them is whole, and no
    /// spare contradicts a file that was sound.
    package func write(_ bytes: [UInt8]) throws(SystemError) {
        let old = read()
        if old.own != bytes {
            if old.own == old.spare { try Files.remove(sparePath) }
            try Files.write(bytes, to: path, mode: mode, isShared: true)
        } else if old.spare == bytes {
            return
        }
        do {
            try Files.write(Self.checksummed(bytes), to: sparePath, mode: mode, isShared: true)
        } catch {
            // On a full disk, the node adds the spare later.
            try Files.remove(sparePath)
        }
    }

    package func remove() throws(SystemError) {
        try Files.remove(sparePath)
        try Files.remove(path)
    }

    /// The bytes, followed by their checksum.
    static func checksummed(_ bytes: [UInt8]) -> [UInt8] {
        bytes + Digest.of(bytes, for: .token).bytes
    }
}

extension [UInt8] {
    /// The `varbytes` that make up a file, as far as they can be read, and whether that is all.
    public var blobs: (blobs: [[UInt8]], isWhole: Bool) {
        var (reader, blobs) = (ByteReader(self), [[UInt8]]())
        while !reader.isAtEnd {
            guard let blob = try? reader.readBlob(limit: count) else { return (blobs, false) }
            blobs.append(blob)
        }
        return (blobs, true)
    }
}
