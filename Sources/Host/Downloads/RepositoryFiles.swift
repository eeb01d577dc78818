import JSON
import Primitives

/// The path, size and hash of one file in a Hugging Face repository.
public struct RepositoryFile: Hashable, Sendable {
    /// A file's slash-separated path within its Hugging Face repository.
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

/// The hash by which Hugging Face identifies a file.
public enum FileDigest: Hashable, Sendable {
    /// The SHA-256 of a file's contents, by which Hugging Face identifies large files.
    case sha256(String)
    /// The Git blob ID: the SHA-1 of a header followed by the contents.
    case gitBlob(String)

    /// Parses a Hugging Face file hash from an ETag or from the name of a cached file. Returns nil
    /// if the text is not a hash.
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

    var isGitBlob: Bool { if case .gitBlob = self { true } else { false } }

    public var digits: String {
        switch self {
        case .sha256(let digits), .gitBlob(let digits): digits
        }
    }
}

extension String {
    /// Strips an ETag's quotes and weak prefix, so that `W/"abc"` becomes `abc`.
    fileprivate var trimmingQuotes: String {
        let text = hasPrefix("W/") ? dropFirst(2) : self[...]
        return text.filter { $0 != "\"" }
    }
}

/// The list of files in a Hugging Face repository at one commit.
public struct RepositoryListing: Hashable, Sendable {
    /// The Hugging Face repository's current name, which differs from the requested one after a
    /// rename.
    public var name: String
    /// The hash of the repository commit whose files are listed, or the revision's name if the
    /// server reports no hash.
    public var commit: String
    public var files: [RepositoryFile]
    /// Whether a repository's file list comes from the local Hugging Face cache, because the server
    /// is unreachable or must not be contacted.
    var isFromCache = false

    public init(name: String, commit: String, files: [RepositoryFile]) {
        self.name = name
        self.commit = commit
        self.files = files
    }

    /// Parses a repository's file list from Hugging Face's response to `GET
    /// /api/models/OWNER/NAME?blobs=true`.
    init(parsing bytes: [UInt8], of address: RepositoryAddress) throws(DownloadError) {
        let text: JSONValue
        do { text = try JSONValue(parsing: bytes) } catch {
            throw DownloadError(
                "The response for \(address.name) is not a file listing. Check that HF_ENDPOINT "
                    + "points to Hugging Face or a mirror, and that no proxy is intercepting the "
                    + "request.")
        }
        guard let entries = text["siblings"]?.array else {
            throw DownloadError("The server's response for \(address.name) lists no files.")
        }
        guard entries.count <= Limits.repositoryFileCount else {
            throw DownloadError(
                "\(address.name) has \(entries.count) files, more than the limit of "
                    + "\(Limits.repositoryFileCount). Add the file's name after the repository.")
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

    /// Whether a path from the server is safe to use locally and cannot escape its directory.
    static func isUsable(_ path: String) -> Bool {
        let words = path.split(separator: "/", omittingEmptySubsequences: false)
        return path.utf8.count <= Limits.repositoryPathByteCount
            && path.isPlain
            && words.allSatisfy { !$0.isEmpty && $0 != "." && $0 != ".." }
    }
}
