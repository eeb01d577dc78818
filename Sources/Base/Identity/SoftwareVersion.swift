import Primitives

/// The release and Git commit of the program that a node runs, as the node reports them in its
/// record. They never decide how nodes talk to each other.
public struct SoftwareVersion: Hashable, Sendable, CustomStringConvertible {
    /// What the low four bits of the version field's commit word say about the commit.
    private enum Commit: UInt32 {
        case unknown = 0
        case clean = 1
        /// The program was built from a commit with uncommitted changes.
        case modified = 2
    }

    /// The major, minor and patch numbers.
    public let numbers: [UInt8]
    /// The first seven hexadecimal digits of the Git commit, followed by a `Commit` value.
    private let commit: UInt32

    /// The version of this program, built from the given commit.
    ///
    /// The release number is set here. Packaging/version.sh reads it from this file. The Dockerfile
    /// and the Helm chart cannot, so a test compares their copies with it.
    public static func current(commit: String = "") -> SoftwareVersion {
        SoftwareVersion(0, 3, 0, commit: commit)
    }

    /// Creates the version that a node reports.
    ///
    /// - Parameter commit: the output of `git describe --always --dirty`. Any other text counts as
    ///   an unknown commit.
    public init(_ major: UInt8, _ minor: UInt8, _ patch: UInt8, commit: String = "") {
        numbers = [major, minor, patch]
        let digits = commit.prefix(while: \.isHexDigit)
        let kind: Commit? = ["": .clean, "-dirty": .modified][String(commit[digits.endIndex...])]
        guard let kind, digits.count >= 7, let prefix = UInt32(digits.prefix(7), radix: 16) else {
            self.commit = Commit.unknown.rawValue
            return
        }
        self.commit = prefix << 4 | kind.rawValue
    }

    /// Decodes the version field of a node record. Returns nil if the record ends before it.
    init?(from reader: inout ByteReader) {
        guard let major = try? reader.readUInt8(), let minor = try? reader.readUInt8(),
            let patch = try? reader.readUInt8(), let commit = try? reader.readUInt32()
        else { return nil }
        (numbers, self.commit) = ([major, minor, patch], commit)
    }

    var encoded: [UInt8] {
        var writer = ByteWriter(reserving: 7)
        writer.write(numbers)
        writer.write(commit)
        return writer.bytes
    }

    /// The program's release number without the commit, such as `0.1.0`.
    public var release: String { numbers.map { String($0) }.joined(separator: ".") }

    /// The program's version in the syntax of Semantic Versioning, such as `0.1.0+5b98b29`.
    public var description: String {
        guard let kind = Commit(rawValue: commit & 15), kind != .unknown else { return release }
        let digits = String(commit >> 4 | 1 << 28, radix: 16).dropFirst()
        return "\(release)+\(digits)\(kind == .modified ? "-dirty" : "")"
    }
}
