import Glibc
import Primitives

/// How a request ended, and what that means for whoever asked.
struct ServerAnswer: Hashable, Sendable {
    /// HTTP's status, or 0 where no answer came.
    var status = 0
    /// libcurl's code (libcurl-errors(3)); 0 where all went well.
    var code = 0
    /// libcurl's own words for the code.
    var reason = ""
    /// What a proxy answered instead of making a way to the server.
    var proxyStatus = 0
    /// The errno of a write that failed.
    var fileError: Int32?
    /// The hub's headers X-Error-Code and X-Error-Message.
    var errorCode = ""
    var errorMessage = ""
    /// For how long the server wants no more requests.
    var pause: Interval?

    enum Meaning {
        case fine
        /// The same request may work in a moment.
        case busy
        case broken
        /// It never will.
        case refused
    }

    var meaning: Meaning {
        if fileError != nil { return .refused }
        switch status {
        case 429, 503: return .busy
        case 408, 500...599: return .broken
        case 400...499: return .refused
        default: break
        }
        switch code {
        case 0: return (200...299).contains(status) ? .fine : .refused
        // An address that is none, certificates, endless redirects: nothing that passes.
        case 1, 3, 47, 60, 77: return .refused
        default: return .broken
        }
    }
}

extension Transfers {
    func answer(of slot: Int) -> ServerAnswer {
        let state = state(of: slot)
        return ServerAnswer(
            status: state.status, code: state.code ?? 0, reason: reason(of: slot),
            proxyStatus: state.proxyStatus, fileError: state.fileError,
            errorCode: header("X-Error-Code", of: slot) ?? "",
            errorMessage: header("X-Error-Message", of: slot).flatMap { $0.isPlain ? $0 : nil }
                ?? "",
            pause: ServerAnswer.pause(
                retryAfter: header("Retry-After", of: slot),
                rateLimit: header("RateLimit", of: slot)
            ))
    }
}

extension ServerAnswer {
    /// What a server says of the next request: `Retry-After` (RFC 9110), or else when the window of
    /// its `RateLimit` ends (`"api";r=0;t=55`, draft-ietf-httpapi-ratelimit-headers-09).
    static func pause(retryAfter: String?, rateLimit: String?) -> Interval? {
        let fields = rateLimit?.split(separator: ";").map { String($0).trimmed } ?? []
        let time = fields.first { $0.hasPrefix("t=") }?.dropFirst(2)
        let seconds = retryAfter.flatMap { Int($0) } ?? time.flatMap { Int($0) }
        return seconds.map { Interval.seconds(min(max(0, $0), 86_400)) }
    }
}

/// Says what an answer means for the person who asked.
struct Explanation {
    /// `https://hub.example`, without a path.
    var site: String
    /// `owner/name`, or the address of a file.
    var subject: String
    /// Whether it is a repository of a hub.
    var isRepository: Bool
    /// Where the token comes from that was sent; nil where none was.
    var tokenSource: String?
    /// Whether there is a token for another hub.
    var hasOtherToken: Bool
    /// The variables that name proxies, with their values.
    var proxies: [(name: String, value: String)]

    func error(_ answer: ServerAnswer) -> DownloadError {
        if let code = answer.fileError { return Disk.error("The file can't be written", code) }
        if answer.status == 407 || answer.proxyStatus == 407 {
            return DownloadError(
                "The proxy wants a name and a password: write them into "
                    + "\(proxies.first?.name ?? "https_proxy") as http://NAME:PASSWORD@HOST:PORT.")
        }
        if answer.proxyStatus != 0 {
            return DownloadError(
                "The proxy makes no way to \(site) (status \(answer.proxyStatus)): ask whoever "
                    + "runs it, or name the host in no_proxy.")
        }
        let isEndless = answer.code == 47
        return answer.status < 300 || isEndless ? unreached(answer) : refused(answer)
    }

    /// What to tell whoever waits with us; nil where it is over before it is read.
    func sentence(aboutPause pause: Interval) -> String? {
        guard pause >= .seconds(2) else { return nil }
        return "\(site) wants a pause of \(Int(pause.seconds.rounded(.up))) s: waiting."
            + (tokenSource == nil ? " With HF_TOKEN it allows more." : "")
    }

    /// Where no whole answer came.
    private func unreached(_ answer: ServerAnswer) -> DownloadError {
        let proxy = proxies.first { proxy in
            let host = Self.host(of: proxy.value)
            return answer.code == 5 || answer.reason.contains("to \(host) port")
        }
        if let proxy, [5, 7, 28, 97].contains(answer.code) {
            return DownloadError(
                "The proxy \(Self.host(of: proxy.value)) can't be reached: put the variable "
                    + "\(proxy.name) right, or take it out.")
        }
        switch answer.code {
        case 6:
            return DownloadError(
                "The name of \(site) can't be found: is this machine online, and the name right?",
                isOutOfReach: true)
        case 7:
            return DownloadError(
                "\(site) can't be reached: is this machine online?", isOutOfReach: true)
        case 28:
            return DownloadError(
                "\(site) doesn't answer: try again later.", isOutOfReach: true)
        case 47:
            return DownloadError("\(site) sends from one address to the next without an end.")
        case 60, 77:
            return DownloadError(
                "The certificate of \(site) can't be trusted (\(answer.reason)): if a company "
                    + "looks into connections, SSL_CERT_FILE has to name its certificates.")
        default:
            return DownloadError(
                "The connection to \(site) broke (\(answer.reason)): try again, which goes on "
                    + "from here.", isOutOfReach: true)
        }
    }

    /// Where the server said no.
    private func refused(_ answer: ServerAnswer) -> DownloadError {
        let hint =
            hasOtherToken ? " (the token is sent to HF_ENDPOINT only, which is another hub)" : ""
        switch (answer.errorCode, answer.status) {
        case ("GatedRepo", _):
            guard let tokenSource else {
                return DownloadError(
                    "\(subject) is for people who have accepted its terms: do that at "
                        + "\(site)/\(subject), and set HF_TOKEN to a token of yours\(hint).")
            }
            return DownloadError(
                "The token in \(tokenSource) may not read \(subject): accept the terms at "
                    + "\(site)/\(subject) with the account that it belongs to.")
        case ("RevisionNotFound", _):
            return DownloadError("\(subject) has no such revision: see its page for those it has.")
        case ("EntryNotFound", _):
            return DownloadError(
                "\(subject) has lost a file since it was looked at: give the same command again.")
        case (_, 429):
            let time = answer.pause.map { " for \(Int($0.seconds)) s" } ?? ""
            return DownloadError(
                "\(site) wants a pause\(time), because too much was asked from here: try again "
                    + "later" + (tokenSource == nil ? ", or set HF_TOKEN, which allows more." : ".")
            )
        case (_, 500...):
            return DownloadError(
                "\(site) has a fault of its own (status \(answer.status)): try again later.",
                isOutOfReach: true)
        case (_, 401) where tokenSource != nil && answer.errorCode != "RepoNotFound":
            return DownloadError(
                "\(site) doesn't know the token in \(tokenSource ?? ""): make a new one there.")
        case (_, 401), (_, 403), (_, 404):
            guard isRepository else {
                return DownloadError(
                    "\(subject) can't be had (status \(answer.status)): check the address.")
            }
            if answer.errorMessage.contains("disabled") {
                return DownloadError("\(site) has closed \(subject).")
            }
            return DownloadError(
                "\(site) has no \(subject), or it is private: check the name, or "
                    + (tokenSource.map { "the rights of the token in \($0)." }
                        ?? "set HF_TOKEN\(hint)."))
        default:
            return DownloadError(
                "\(site) refuses \(subject) (status \(answer.status)"
                    + (answer.errorMessage.isEmpty ? "" : ": \(answer.errorMessage.prefix(200))")
                    + ").")
        }
    }

    /// `name.example` of `http://user:word@name.example:8080/`.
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
