import Primitives

/// What a person asks for, in the forms in which names of models are copied.
public enum ModelAddress: Hashable, Sendable {
    case repository(RepositoryAddress)
    /// A file that belongs to no repository: `https://files.example/model.gguf`.
    case file(url: String)

    /// Reads `owner/repository`, with `:Q4_K_M`, `:file.gguf`, `/file.gguf` or `@revision` behind
    /// it, `host.example/owner/repository`, and the address of a page or of a file.
    ///
    /// - Parameter endpoint: the hub that names without a host belong to. It may have a path.
    public init(_ text: String, endpoint: String?) throws(DownloadError) {
        var text = text.trimmed[...]
        if text.hasPrefix("hf://") { text = text.dropFirst(5) }
        guard !text.isEmpty, !text.contains(where: \.isWhitespace) else { throw Self.wrong(text) }
        let lowercased = text.lowercased()
        guard lowercased.hasPrefix("https://") || lowercased.hasPrefix("http://") else {
            let words = text.split(separator: "/")
            if words.count > 2, words[0].contains("."), !WeightFile.isOne(words[2]) {
                try self.init("https://" + text, endpoint: endpoint)
                return
            }
            self = .repository(try RepositoryAddress(words, of: text, at: nil))
            return
        }
        // The page of a hub below a path, or one at the top of its host.
        var site = text.prefix(upTo: Self.endOfHost(in: text))
        if let endpoint, text.hasPrefix(endpoint + "/") { site = text.prefix(endpoint.count) }
        let path = text.dropFirst(site.count).prefix { $0 != "?" && $0 != "#" }
        let words = path.split(separator: "/").map { $0.percentDecoded[...] }
        guard let last = words.last else { throw Self.wrong(text) }
        let isOfHub = words.count > 4 && ["resolve", "blob", "raw"].contains(words[2])
        if !isOfHub, WeightFile.isOne(last), !last.contains(":") {
            self = .file(url: String(text.prefix { $0 != "#" }))
            return
        }
        // The short name of the public hub's pages.
        let isShort = site == "https://hf.co"
        self = .repository(
            try RepositoryAddress(
                words, of: text, at: isShort ? HubSettings.standardEndpoint : String(site)))
    }

    private static func endOfHost(in text: Substring) -> Substring.Index {
        let start = text.firstRange(of: "://")?.upperBound ?? text.startIndex
        return text[start...].firstIndex { "/?#".contains($0) } ?? text.endIndex
    }

    static func wrong(_ text: Substring) -> DownloadError {
        DownloadError(
            "'\(text.prefix(200))' names no model: give owner/repository as on the model's page, "
                + "with :Q4_K_M or a file behind it, or the address of the page.")
    }
}

/// A repository of a hub, and what of it is wanted.
public struct RepositoryAddress: Hashable, Sendable {
    public enum Choice: Hashable, Sendable {
        /// Whatever there is, if that is one model.
        case any
        /// `Q4_K_M`: a part of file names, or a folder.
        case quantisation(String)
        case file(String)
    }

    /// `https://hub.example`, where the address names it.
    public var endpoint: String?
    /// `owner/name`.
    public var name: String
    public var revision = "main"
    public var choice = Choice.any

    /// The part behind the owner.
    public var shortName: String { String(name.split(separator: "/").last ?? "") }

    /// Reads the words between the slashes of a path.
    init(_ words: [Substring], of text: Substring, at endpoint: String?) throws(DownloadError) {
        self.endpoint = endpoint
        guard words.count > 1 else { throw ModelAddress.wrong(text) }
        var second = words[1]
        var rest = Array(words.dropFirst(2))
        // What stands behind a colon is the rest of the name, with its slashes.
        if let colon = second.firstIndex(of: ":") {
            let choice = ([second[colon...].dropFirst()] + rest).joined(separator: "/")
            second = second[..<colon]
            rest = []
            self.choice = Self.choice(choice)
        }
        if let sign = second.firstIndex(of: "@") {
            revision = String(second[sign...].dropFirst())
            second = second[..<sign]
        }
        name = "\(words[0])/\(second)"
        if let route = rest.first, endpoint != nil {
            // `tree/main/folder`, `blob/main/file`, or another page of the repository.
            let isContent = ["tree", "blob", "resolve", "raw"].contains(route)
            if isContent, rest.count > 1 { revision = String(rest[1]) }
            rest = isContent ? Array(rest.dropFirst(2)) : []
        }
        if !rest.isEmpty { choice = Self.choice(rest.joined(separator: "/")) }
        guard [words[0], second, revision[...]].allSatisfy(Self.isUsable) else {
            throw ModelAddress.wrong(text)
        }
    }

    private static func choice(_ text: String) -> Choice {
        if WeightFile.isOne(text[...]) { return .file(text) }
        return text.isEmpty || text == "latest" ? .any : .quantisation(text)
    }

    /// `owner/name`, which a hub may have answered, becomes a part of paths.
    static func isName(_ text: String) -> Bool {
        let words = text.split(separator: "/", omittingEmptySubsequences: false)
        return words.count == 2 && words.allSatisfy(isUsable)
    }

    /// These words become parts of addresses and of paths.
    private static func isUsable(_ word: Substring) -> Bool {
        !word.isEmpty && word.utf8.count <= Limits.repositoryNameByteCount
            && !word.hasPrefix(".") && !word.contains("..")
            && word.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_./".contains($0)) }
    }
}

/// Names of files that hold weights.
enum WeightFile {
    static func isOne(_ name: Substring) -> Bool {
        [".gguf", ".safetensors"].contains { name.lowercased().hasSuffix($0) }
    }
}

/// Percent-encoding of paths (RFC 3986 section 2.1).
enum PercentEncoding {
    /// Everything but unreserved characters and slashes is encoded.
    static func encode(_ path: String) -> String {
        var text = ""
        for byte in path.utf8 {
            let character = Character(Unicode.Scalar(byte))
            if byte < 128, character.isLetter || character.isNumber || "-_.~/".contains(character) {
                text.append(character)
            } else {
                text += byte < 16 ? "%0" : "%"
                text += String(byte, radix: 16, uppercase: true)
            }
        }
        return text
    }
}
