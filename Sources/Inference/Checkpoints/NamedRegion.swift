public import JSON

/// A file's contents and its name, without the directory.
public struct NamedRegion: Sendable {
    public var name: String
    public var region: Region

    public init(name: String, region: Region) {
        self.name = name
        self.region = region
    }

    /// Parses a model file, such as `config.json`, as JSON.
    public func json() throws(CheckpointError) -> JSONValue { try json(region.bytes, at: 0) }

    /// Parses part of a model file as JSON. `offset` is where `text` starts in the file, for error
    /// messages.
    func json(
        _ text: [UInt8], at offset: Int, refusesRepeatedNames: Bool = false
    ) throws(CheckpointError) -> JSONValue {
        if let replacement = FileReplacement(text.prefix(FileReplacement.byteCount)) {
            throw .replaced(file: name, by: replacement)
        }
        do throws(JSONError) {
            return try JSONValue(parsing: text, refusesRepeatedNames: refusesRepeatedNames)
        } catch {
            throw .malformed(
                file: name, offset: offset + error.offset, expected: error.expected,
                found: error.found)
        }
    }

    /// Throws if the file is empty, a Git LFS pointer or a web page.
    func requireContent() throws(CheckpointError) {
        let start = region.bytes(in: 0..<min(region.byteCount, FileReplacement.byteCount))
        if let replacement = FileReplacement(start) { throw .replaced(file: name, by: replacement) }
        if start.isEmpty {
            throw .malformed(
                file: name, offset: 0, expected: "data", found: "an empty file")
        }
    }
}

/// The content commonly found in place of a model file that was never downloaded.
public enum FileReplacement: Hashable, Sendable {
    /// The pointer file that Git checks out in place of a model's weights when Git LFS is missing.
    case pointer
    /// An HTML page, such as a download's web view or an error page, saved under a model file's
    /// name.
    case webPage

    /// The number of leading bytes needed to recognize a Git LFS pointer or a web page.
    static let byteCount = 64

    /// Recognizes a Git LFS pointer or a web page by a file's first bytes. Returns nil if they look
    /// like real content.
    init?(_ start: some Collection<UInt8>) {
        let text = String(decoding: start, as: UTF8.self).lowercased()
        if text.hasPrefix("version https://git-lfs") {
            self = .pointer
        } else if text.hasPrefix("<!doctype html") || text.hasPrefix("<html") {
            self = .webPage
        } else {
            return nil
        }
    }
}
