import Primitives

/// Hugging Face settings, read from the same environment variables that other tools use.
public struct HubSettings: Hashable, Sendable {
    /// The default for `HF_ENDPOINT`, used when neither the environment nor the model's name gives
    /// a host.
    public static let standardEndpoint = "https://huggingface.co"

    /// The URL of the Hugging Face server or mirror to download from (`HF_ENDPOINT`), without a
    /// trailing slash.
    public var endpoint: String
    /// The Hugging Face access token, from `HF_TOKEN` or the file at `HF_TOKEN_PATH`.
    public var token: String?
    /// The environment variable or file that the Hugging Face access token came from, for error
    /// messages.
    public var tokenSource = "HF_TOKEN"
    /// Whether tokens are disabled, so that setting one would not help.
    var isAnonymous = false
    /// The directory in which other tools cache their Hugging Face downloads (`HF_HUB_CACHE`).
    public var cacheFolder: String?
    /// Whether `HF_HUB_OFFLINE` is set, which keeps model downloads from making network requests.
    public var isOffline: Bool

    /// Reads the Hugging Face endpoint, access token, cache directory and offline mode from the
    /// environment.
    ///
    /// - Parameter readFile: returns the contents of a small file, or nil if it does not exist.
    public init(environment: (String) -> String?, readFile: (String) -> String?)
        throws(DownloadError)
    {
        func value(_ names: String...) -> String? {
            names.lazy.compactMap(environment).map(\.trimmed).first { !$0.isEmpty }
        }
        let home = value("HOME")
        /// Reads a path from a variable, expanding `~` and `$HOME`.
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
        func isOn(_ text: String?) -> Bool {
            ["1", "ON", "YES", "TRUE"].contains(text?.uppercased())
        }
        isOffline = isOn(value("HF_HUB_OFFLINE", "TRANSFORMERS_OFFLINE"))
        endpoint = value("HF_ENDPOINT") ?? Self.standardEndpoint
        while endpoint.hasSuffix("/") { endpoint.removeLast() }
        if !endpoint.hasPrefix("https://"), !endpoint.hasPrefix("http://") {
            throw DownloadError(
                "HF_ENDPOINT is '\(endpoint)', but it must be a URL such as https://hub.example.")
        }
        token = value("HF_TOKEN", "HUGGING_FACE_HUB_TOKEN")
        if token == nil, let file = path("HF_TOKEN_PATH") ?? folder.map({ $0 + "/token" }) {
            token = readFile(file)?.trimmed
            tokenSource = file
        }
        isAnonymous = isOn(value("HF_HUB_DISABLE_IMPLICIT_TOKEN"))
        if token?.isEmpty == true || isAnonymous { token = nil }
        // The token goes into a header of every request.
        if let token, !token.utf8.allSatisfy({ (33...126).contains($0) }) {
            throw DownloadError(
                "The token in \(tokenSource) contains a space or a line break. Copy it again.")
        }
    }
}

extension String {
    /// The string without leading and trailing whitespace.
    var trimmed: String {
        let start = firstIndex { !$0.isWhitespace } ?? endIndex
        let end = lastIndex { !$0.isWhitespace }.map { index(after: $0) } ?? start
        return String(self[start..<end])
    }
}
