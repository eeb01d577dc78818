import Primitives

/// A model to download, parsed from any of the forms in which users copy model names.
public enum ModelAddress: Hashable, Sendable {
    case repository(RepositoryAddress)
    /// A model file to download from a direct URL rather than a Hugging Face repository, such as
    /// `https://files.example/model.gguf`.
    case file(url: String)

    /// Parses the name of a model to download: `owner/repository`, optionally followed by
    /// `:Q4_K_M`, `:file.gguf`, `/file.gguf` or `@revision`. Also accepts
    /// `host.example/owner/repository` and the URL of a page or file.
    ///
    /// - Parameter endpoint: the server for names without a host. It may include a path.
    public init(_ text: String, endpoint: String?) throws(DownloadError) {
        var text = text.trimmed[...]
        if text.hasPrefix("hf://models/"), text.count(where: { $0 == "/" }) > 3 {
            text = text.dropFirst("hf://models/".count)
        }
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
        // The server may be rooted at the host, or at the endpoint's path.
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
        // hf.co is Hugging Face's short domain.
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
            "'\(text.prefix(200))' is not a valid model name. Use owner/repository as shown on "
                + "the model's page, optionally followed by :Q4_K_M or a file name, or use the "
                + "page's URL.")
    }
}

/// A Hugging Face repository, a revision, and the model to select from it.
public struct RepositoryAddress: Hashable, Sendable {
    /// Which of a repository's models the user asked for.
    public enum Choice: Hashable, Sendable {
        /// The user named a Hugging Face repository, but no particular file or quantization in it.
        case any
        /// The user asked for a quantization such as `Q4_K_M`, which is matched against a
        /// repository's file and directory names.
        case quantisation(String)
        case file(String)
    }

    /// The server that hosts the model repository, such as `https://hub.example`, if the user's
    /// model name includes one.
    public var endpoint: String?
    /// The Hugging Face repository's full name, as `owner/name`.
    public var name: String
    public var revision = "main"
    public var choice = Choice.any

    /// The address as `bored pull` takes it, without its server.
    var text: String {
        let start = name + (revision == "main" ? "" : "@" + revision)
        return switch choice {
        case .any: start
        case .quantisation(let word), .file(let word): start + ":" + word
        }
    }

    /// Parses a Hugging Face repository, revision and model selector from the slash-separated
    /// components of a model's name or URL.
    init(_ words: [Substring], of text: Substring, at endpoint: String?) throws(DownloadError) {
        self.endpoint = endpoint
        guard words.count > 1 else { throw ModelAddress.wrong(text) }
        var second = words[1]
        var rest = Array(words.dropFirst(2))
        // The revision of a pull request or a conversion has three parts, as in refs/pr/3.
        if second.hasSuffix("@refs"), rest.count > 1 {
            second = ([second] + rest.prefix(2)).joined(separator: "/")[...]
            rest.removeFirst(2)
        }
        // Everything after a colon is the selector, including any slashes.
        if let colon = second.firstIndex(of: ":") {
            let choice = ([second[colon...].dropFirst()] + rest).joined(separator: "/")
            second = second[..<colon]
            rest = []
            self.choice = Self.choice(choice)
        }
        if let sign = second.firstIndex(of: "@") {
            revision = second[sign...].dropFirst().percentDecoded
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

    /// Whether a repository name is a valid `owner/name`. It may come from the server and is used
    /// in file paths.
    static func isName(_ text: String) -> Bool {
        let words = text.split(separator: "/", omittingEmptySubsequences: false)
        return words.count == 2 && words.allSatisfy(isUsable)
    }

    /// Whether a repository's owner, name or revision is safe to use in URLs and file paths.
    private static func isUsable(_ word: Substring) -> Bool {
        !word.isEmpty && word.utf8.count <= Limits.repositoryNameByteCount
            && !word.hasPrefix(".") && !word.contains("..")
            && word.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_./".contains($0)) }
    }
}

/// Recognizes weight files by their extension.
enum WeightFile {
    static func isOne(_ name: Substring) -> Bool {
        [".gguf", ".safetensors"].contains { name.lowercased().hasSuffix($0) }
    }
}

/// Percent-encoding of paths (RFC 3986 section 2.1).
enum PercentEncoding {
    /// Percent-encodes a URL path, leaving only unreserved characters and slashes as they are.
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
