import Primitives

/// Turns the failed HTTP requests of a model download into error messages for the user.
struct Explanation {
    /// The download server's URL without a path, such as `https://hub.example`, for error messages.
    var site: String
    /// What is being downloaded, for error messages: a repository's `owner/name`, or the URL of a
    /// file.
    var subject: String
    /// Whether the download is from a Hugging Face repository rather than a direct file URL.
    var isRepository: Bool
    /// The environment variable or file that the request's Hugging Face access token came from; nil
    /// if no token was sent.
    var tokenSource: String?
    /// Whether a Hugging Face access token is configured but was not sent, because it is for a
    /// different server.
    var hasOtherToken: Bool
    /// Whether tokens are disabled, as for a curated swarm.
    var isAnonymous = false
    /// The HTTP proxy environment variables that are set, such as `https_proxy`, with their values.
    var proxies: [(name: String, value: String)]
    /// Whether `site` is a host to which the hub has redirected.
    var isStorage = false

    func error(_ answer: ServerAnswer) -> DownloadError {
        if let code = answer.fileError { return .cannot("write the file", code) }
        if answer.status == 407 || answer.proxyStatus == 407 {
            return DownloadError(
                "The proxy requires a user name and password. Put them in "
                    + "\(proxies.first?.name ?? "https_proxy") as http://NAME:PASSWORD@HOST:PORT.")
        }
        if answer.proxyStatus != 0 {
            let host = answer.storageHost ?? site
            return DownloadError(
                "The proxy refused to connect to \(host) (status \(answer.proxyStatus)). Ask its "
                    + "administrator, or add the host to no_proxy.")
        }
        var failed = self
        // Refusals by the hub itself, and redirect loops, are the hub's.
        if let host = answer.storageHost, host != Self.host(of: site), answer.code != 47,
            !(400...499).contains(answer.status)
        {
            (failed.site, failed.isStorage) = (
                "\(host) (which stores the files of \(subject))", true
            )
        }
        return answer.status < 300 || answer.isRedirectUnanswered
            ? failed.unreached(answer) : failed.refused(answer)
    }

    /// A message that tells the user that a download is waiting out the server's rate limit; nil if
    /// the delay is too short to mention.
    func sentence(aboutPause pause: Interval) -> String? {
        guard pause >= .seconds(2) else { return nil }
        return "\(site) is limiting requests. Retrying in \(Int(pause.seconds.rounded(.up))) s."
            + (tokenSource == nil && !isAnonymous ? " Set HF_TOKEN for a higher limit." : "")
    }

    /// Builds the user's error message for a download request that got no complete response, such
    /// as after a DNS, connection or TLS failure.
    private func unreached(_ answer: ServerAnswer) -> DownloadError {
        let proxy = proxies.first { proxy in
            let host = Self.host(of: proxy.value)
            return answer.code == 5 || answer.reason.contains("to \(host) port")
        }
        if let proxy, [5, 7, 28, 97].contains(answer.code) {
            return DownloadError(
                "Can't reach the proxy \(Self.host(of: proxy.value)). Correct or unset "
                    + "\(proxy.name).")
        }
        switch answer.code {
        case 6 where isStorage, 7 where isStorage, 28 where isStorage:
            return DownloadError(
                "Can't reach \(site). Check that no firewall or proxy blocks that host, and run "
                    + "the same command again to resume.", isOutOfReach: true)
        case 6:
            return DownloadError(
                "Can't resolve \(site). Check the host name and your internet connection.",
                isOutOfReach: true)
        case 7:
            return DownloadError(
                "Can't reach \(site). Check your internet connection.", isOutOfReach: true)
        case 28:
            return DownloadError(
                "The request to \(site) timed out. Try again later.", isOutOfReach: true)
        case 47:
            return DownloadError("\(site) sent too many redirects.")
        case 60, 77:
            return DownloadError(
                "The certificate of \(site) is not trusted (\(answer.reason)). If your "
                    + "organization inspects TLS connections, set SSL_CERT_FILE to its CA "
                    + "certificates.")
        default:
            return DownloadError(
                "The connection to \(site) failed (\(answer.reason)). Run the same command again "
                    + "to resume.", isOutOfReach: true)
        }
    }

    /// Builds the user's error message for a download request that the server answered with an HTTP
    /// error status.
    private func refused(_ answer: ServerAnswer) -> DownloadError {
        let hint =
            hasOtherToken
            ? " (the token is sent only to HF_ENDPOINT, which is a different server)" : ""
        switch (answer.errorCode, answer.status) {
        case ("GatedRepo", _) where isAnonymous:
            return DownloadError(
                "\(subject) is gated, but curated swarms and HF_HUB_DISABLE_IMPLICIT_TOKEN allow "
                    + "no token. Choose a public repository.")
        case ("GatedRepo", _):
            guard let tokenSource else {
                return DownloadError(
                    "\(subject) is gated. Accept its terms at \(site)/\(subject), then set "
                        + "HF_TOKEN to your access token\(hint).")
            }
            return DownloadError(
                "The token in \(tokenSource) has no access to \(subject). Accept the terms at "
                    + "\(site)/\(subject) with the token's account.")
        case _ where answer.isRefusedByStorage:
            return DownloadError(
                "\(answer.storageHost ?? site), which stores the files of \(subject), keeps "
                    + "refusing them (status 403). Check that no firewall or proxy blocks that "
                    + "host, and run the same command again to resume.")
        case ("RevisionNotFound", _):
            return DownloadError(
                "\(subject) has no such revision. See its page for the available ones.")
        case ("EntryNotFound", _):
            return DownloadError(
                "A file was removed from \(subject) after it was listed. Run the same command "
                    + "again.")
        case (_, 429):
            let time = answer.pause.map { " for \(Int($0.seconds)) s" } ?? ""
            return DownloadError(
                "\(site) is limiting requests from this machine\(time). Try again later"
                    + (tokenSource == nil && !isAnonymous
                        ? ", or set HF_TOKEN for a higher limit." : ".")
            )
        case (_, 500...):
            return DownloadError(
                "\(site) returned a server error (status \(answer.status)). Try again later.",
                isOutOfReach: true)
        case (_, 401) where tokenSource != nil && answer.errorCode != "RepoNotFound":
            return DownloadError(
                "\(site) rejected the token in \(tokenSource ?? ""). Create a new one there.")
        case (_, 401), (_, 403), (_, 404):
            guard isRepository else {
                return DownloadError(
                    "Can't download \(subject) (status \(answer.status)). Check the URL.")
            }
            if answer.errorMessage.contains("disabled") {
                return DownloadError("\(site) has disabled \(subject).")
            }
            return DownloadError(
                "\(subject) doesn't exist on \(site), or is private. Check the name, or "
                    + (tokenSource.map { "the permissions of the token in \($0)." }
                        ?? (isAnonymous ? "choose a public repository." : "set HF_TOKEN\(hint).")))
        default:
            return DownloadError(
                "\(site) refused the request for \(subject) (status \(answer.status)"
                    + (answer.errorMessage.isEmpty ? "" : ": \(answer.errorMessage.prefix(200))")
                    + ").")
        }
    }

    /// Extracts the host, such as `name.example` from `http://user:word@name.example:8080/`.
    static func host(of address: String) -> String {
        var text = address[...]
        if let scheme = text.firstRange(of: "://") { text = text[scheme.upperBound...] }
        text = text.prefix { $0 != "/" }
        if let at = text.lastIndex(of: "@") { text = text[at...].dropFirst() }
        if text.hasPrefix("["), let end = text.firstIndex(of: "]") {
            return String(text[..<end].dropFirst())
        }
        return String(text.prefix { $0 != ":" })
    }
}
