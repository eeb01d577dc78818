public import JSON

/// A region and the name of the file that it shows, without its folder.
public struct NamedRegion: Sendable {
    public var name: String
    public var region: Region

    public init(name: String, region: Region) {
        self.name = name
        self.region = region
    }

    /// The file as a JSON document.
    public func json() throws(CheckpointError) -> JSONValue { try json(region.bytes, at: 0) }

    /// A JSON document that begins at `offset` of the file.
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

    /// Throws where the file holds something else in its place.
    func requireContent() throws(CheckpointError) {
        let start = region.bytes(in: 0..<min(region.byteCount, FileReplacement.byteCount))
        if let replacement = FileReplacement(start) { throw .replaced(file: name, by: replacement) }
        if start.isEmpty {
            throw .malformed(
                file: name, offset: 0, expected: "a file that was fetched", found: "an empty one")
        }
    }
}

/// What people find in a model's folder in place of a file that was never fetched.
public enum FileReplacement: Hashable, Sendable {
    /// The few lines that git leaves without Git LFS.
    case pointer
    /// What a browser or a script saved under the file's name: a page about it, or an error.
    case webPage

    /// Bytes at the start of a file that tell.
    static let byteCount = 64

    /// Nil where the file seems to be itself. `start` are its first bytes.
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
