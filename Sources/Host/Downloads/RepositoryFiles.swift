import JSON
import Primitives

/// A file of a repository, as its hub describes it.
public struct RepositoryFile: Hashable, Sendable {
    /// Within the repository, with slashes.
    public var path: String
    public var byteCount: Int
    public var digest: FileDigest?

    public init(path: String, byteCount: Int, digest: FileDigest?) {
        self.path = path
        self.byteCount = byteCount
        self.digest = digest
    }

    var name: String { String(path.split(separator: "/").last ?? "") }
}

/// What a hub knows files by.
public enum FileDigest: Hashable, Sendable {
    /// SHA-256 of the bytes, of large files.
    case sha256(String)
    /// Git's name for the bytes: SHA-1 of a header and of them.
    case gitBlob(String)

    /// Reads an ETag or a file's name in a cache; nil where it is no hash.
    init?(_ text: String) {
        let digits = text.trimmingQuotes.lowercased()
        guard digits.utf8.allSatisfy({ (48...57).contains($0) || (97...102).contains($0) }) else {
            return nil
        }
        switch digits.utf8.count {
        case 64: self = .sha256(digits)
        case 40: self = .gitBlob(digits)
        default: return nil
        }
    }

    public var digits: String {
        switch self {
        case .sha256(let digits), .gitBlob(let digits): digits
        }
    }
}

extension String {
    /// `W/"abc"` is `abc`.
    fileprivate var trimmingQuotes: String {
        let text = hasPrefix("W/") ? dropFirst(2) : self[...]
        return text.filter { $0 != "\"" }
    }
}

/// The files of a repository at one commit.
public struct RepositoryListing: Hashable, Sendable {
    /// What the hub calls it now: it may have been renamed.
    public var name: String
    /// The commit that its files belong to, or a revision's name where the hub doesn't say it.
    public var commit: String
    public var files: [RepositoryFile]

    public init(name: String, commit: String, files: [RepositoryFile]) {
        self.name = name
        self.commit = commit
        self.files = files
    }

    /// Reads the hub's answer about a model (`GET /api/models/OWNER/NAME?blobs=true`).
    init(parsing bytes: [UInt8], of address: RepositoryAddress) throws(DownloadError) {
        let text: JSONValue
        do { text = try JSONValue(parsing: bytes) } catch {
            throw DownloadError(
                "The answer about \(address.name) is no list of files: is HF_ENDPOINT the "
                    + "address of a hub, and does no proxy answer in its place?")
        }
        guard let entries = text["siblings"]?.array else {
            throw DownloadError("The hub's answer about \(address.name) names no files.")
        }
        guard entries.count <= Limits.repositoryFileCount else {
            throw DownloadError(
                "\(address.name) has \(entries.count) files, more than the "
                    + "\(Limits.repositoryFileCount) that are read: name the file behind it.")
        }
        let id = text["id"]?.string ?? ""
        name = RepositoryAddress.isName(id) ? id : address.name
        commit = text["sha"]?.string.flatMap(Self.commit) ?? address.revision
        files = entries.compactMap { entry in
            guard let path = entry["rfilename"]?.string, Self.isUsable(path) else { return nil }
            let large = entry["lfs"]
            let digest =
                (large?["sha256"]?.string ?? large?["oid"]?.string).flatMap { FileDigest($0) }
                ?? entry["blobId"]?.string.flatMap { FileDigest($0) }
            let byteCount = large?["size"]?.integer ?? entry["size"]?.integer ?? -1
            return RepositoryFile(
                path: path, byteCount: min(byteCount, Limits.modelFileByteCount), digest: digest)
        }
    }

    private static func commit(_ text: String) -> String? {
        FileDigest(text).flatMap { if case .gitBlob(let digits) = $0 { digits } else { nil } }
    }

    /// Names from elsewhere become paths here: none may lead out of its folder.
    static func isUsable(_ path: String) -> Bool {
        let words = path.split(separator: "/", omittingEmptySubsequences: false)
        return path.utf8.count <= Limits.repositoryPathByteCount
            && path.isPlain
            && words.allSatisfy { !$0.isEmpty && $0 != "." && $0 != ".." }
    }
}
