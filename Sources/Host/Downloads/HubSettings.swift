import Primitives

/// Where models come from, as the environment says it to every tool that fetches them.
public struct HubSettings: Hashable, Sendable {
    /// The hub that is asked where neither the environment nor the name has one: the public one
    /// that `HF_ENDPOINT` stands for in every tool that reads the variable.
    public static let standardEndpoint = "https://huggingface.co"

    /// `HF_ENDPOINT`, without a slash at its end.
    public var endpoint: String
    /// Who asks: `HF_TOKEN`, or what is in the file that `HF_TOKEN_PATH` names.
    public var token: String?
    /// Where the token comes from, for messages.
    public var tokenSource = "HF_TOKEN"
    /// Where other tools keep what they fetched: `HF_HUB_CACHE`.
    public var cacheFolder: String?
    /// `HF_HUB_OFFLINE`: nothing is asked over the network.
    public var isOffline: Bool

    /// - Parameter readFile: gives the text of a small file, or nil where there is none.
    public init(environment: (String) -> String?, readFile: (String) -> String?)
        throws(DownloadError)
    {
        func value(_ names: String...) -> String? {
            names.lazy.compactMap(environment).map(\.trimmed).first { !$0.isEmpty }
        }
        let home = value("HOME")
        /// With the variables that people write into paths.
        func path(_ name: String) -> String? {
            guard let text = value(name) else { return nil }
            guard let home else { return text }
            if text == "~" || text.hasPrefix("~/") { return home + text.dropFirst() }
            return text.replacing("${HOME}", with: home).replacing("$HOME", with: home)
        }
        let caches = path("XDG_CACHE_HOME") ?? home.map { $0 + "/.cache" }
        let folder = path("HF_HOME") ?? caches.map { $0 + "/huggingface" }
        cacheFolder =
            path("HF_HUB_CACHE") ?? path("HUGGINGFACE_HUB_CACHE") ?? folder.map { $0 + "/hub" }
        let answer = value("HF_HUB_OFFLINE", "TRANSFORMERS_OFFLINE")?.uppercased()
        isOffline = ["1", "ON", "YES", "TRUE"].contains(answer)
        endpoint = value("HF_ENDPOINT") ?? Self.standardEndpoint
        while endpoint.hasSuffix("/") { endpoint.removeLast() }
        if !endpoint.hasPrefix("https://"), !endpoint.hasPrefix("http://") {
            throw DownloadError(
                "HF_ENDPOINT is '\(endpoint)': it takes an address such as https://hub.example.")
        }
        token = value("HF_TOKEN", "HUGGING_FACE_HUB_TOKEN")
        if token == nil, let file = path("HF_TOKEN_PATH") ?? folder.map({ $0 + "/token" }) {
            token = readFile(file)?.trimmed
            tokenSource = file
        }
        if token?.isEmpty == true { token = nil }
        // It becomes a line of each request.
        if let token, !token.utf8.allSatisfy({ (33...126).contains($0) }) {
            throw DownloadError(
                "The token in \(tokenSource) has a space or a line break in it: copy it again.")
        }
    }
}

extension String {
    /// Without the spaces and line ends around it.
    var trimmed: String {
        let start = firstIndex { !$0.isWhitespace } ?? endIndex
        let end = lastIndex { !$0.isWhitespace }.map { index(after: $0) } ?? start
        return String(self[start..<end])
    }
}
