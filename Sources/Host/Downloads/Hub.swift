import Glibc
import Primitives

/// Fetches repository listings and file metadata from Hugging Face or another HTTP server.
final class Hub {
    private(set) var settings: HubSettings
    let transfers: Transfers
    private let proxies: [(name: String, value: String)]
    private let now: () -> Instant
    /// The size and duration of the response bodies received into memory, each counted from its
    /// first bytes so that connection setup is excluded.
    private var timedByteCount = 0
    private var timedSeconds = 0.0

    /// The download speed that listings and headers arrived at, in bytes per second; nil if they
    /// were too small to tell.
    var bytesPerSecond: Double? {
        guard timedByteCount >= Limits.headerRequestByteCount, timedSeconds > 0 else { return nil }
        return Double(timedByteCount) / timedSeconds
    }

    init(
        _ settings: HubSettings, environment: (String) -> String?, now: @escaping () -> Instant
    ) throws(DownloadError) {
        self.settings = settings
        self.now = now
        let names = ["https_proxy", "HTTPS_PROXY", "http_proxy", "HTTP_PROXY", "all_proxy"]
        proxies = (names + ["ALL_PROXY"]).compactMap { name in
            environment(name).flatMap { $0.isEmpty ? nil : (name, $0) }
        }
        transfers = try Transfers()
    }

    /// The Hugging Face access token to send to `url`; nil unless the URL is on the `HF_ENDPOINT`
    /// server, the only one that ever receives it.
    func token(for url: String) -> String? {
        url.hasPrefix(settings.endpoint + "/") ? settings.token : nil
    }

    func explanation(of subject: String, at url: String, isRepository: Bool) -> Explanation {
        let end = url.firstRange(of: "://").flatMap { range in
            url[range.upperBound...].firstIndex(of: "/")
        }
        let token = token(for: url)
        return Explanation(
            site: String(url[..<(end ?? url.endIndex)]), subject: subject,
            isRepository: isRepository, tokenSource: token == nil ? nil : settings.tokenSource,
            hasOtherToken: token == nil && settings.token != nil, isAnonymous: settings.isAnonymous,
            proxies: proxies)
    }

    /// Fetches the list of files in a Hugging Face repository. `note` receives messages about rate
    /// limit delays.
    func listing(
        of address: RepositoryAddress, at endpoint: String, note: (String) -> Void
    ) throws(DownloadError) -> RepositoryListing {
        var url = endpoint + "/api/models/" + address.name
        if address.revision != "main" {
            let revision = PercentEncoding.encode(address.revision).replacing("/", with: "%2F")
            url += "/revision/" + revision
        }
        let request = TransferRequest(
            url: url + "?blobs=true", token: token(for: url),
            body: .memory(byteCount: Limits.listingByteCount))
        let explanation = explanation(of: address.name, at: url, isRepository: true)
        return try RepositoryListing(parsing: try body(of: request, explanation, note), of: address)
    }

    /// Fetches a response body into memory, with retries if the server is busy or fails. `note`
    /// receives messages about rate limit delays.
    func body(
        of request: TransferRequest, _ explanation: Explanation, _ note: (String) -> Void
    ) throws(DownloadError) -> [UInt8] {
        var attemptCount = 0
        while true {
            var (answer, body) = try run(request) { ($0, $1) }
            // An expired token is no reason to refuse a public model.
            if answer.status == 401, request.token != nil {
                var anonymous = request
                anonymous.token = nil
                let second = try run(anonymous) { ($0, $1) }
                if RetryPolicy.verdict(on: second.0) == .succeeded {
                    (answer, body) = second
                    settings.token = nil
                    note(
                        "\(explanation.site) rejected the token in \(settings.tokenSource). "
                            + "Going on without it."
                    )
                }
            }
            attemptCount += 1
            if request.range != nil, answer.status == 200 {
                throw DownloadError(
                    "\(explanation.site) doesn't support range requests, so a model's header "
                        + "can't be read alone. Download the model with bored pull."
                ).with(.downloadWholeFiles)
            }
            if RetryPolicy.verdict(on: answer) == .succeeded { return body }
            guard let pause = RetryPolicy.metadataPause(after: answer, attemptCount: attemptCount)
            else { throw explanation.error(answer) }
            if RetryPolicy.verdict(on: answer) == .busy,
                let sentence = explanation.sentence(aboutPause: pause)
            {
                note(sentence)
            }
            sleep(UInt32(pause.seconds.rounded(.up)))
        }
    }

    /// A remote file's size, hash and range support, read from HTTP response headers when no
    /// repository listing gives them.
    struct Facts {
        var byteCount: Int
        var digest: FileDigest?
        /// The remote file's strong ETag, which keeps a download from mixing byte ranges of
        /// different versions.
        var version: String?
        var hasParts: Bool
    }

    func facts(about url: String) throws(DownloadError) -> Facts {
        let request = TransferRequest(
            url: url, token: token(for: url), range: 0..<1, body: .memory(byteCount: 1))
        return try run(request) { answer, _ throws(DownloadError) in
            let explanation = explanation(of: url, at: url, isRepository: false)
            guard answer.status == 200 || answer.status == 206 else {
                throw explanation.error(answer)
            }
            guard let byteCount = transfers.state(of: 0).total else {
                throw DownloadError(
                    "\(url) doesn't report its size, so the download can't be checked for "
                        + "completeness.")
            }
            let tag = transfers.header("ETag", of: 0)
            return Facts(
                byteCount: min(byteCount, Limits.modelFileByteCount),
                digest: transfers.header("X-Linked-Etag", of: 0).flatMap { FileDigest($0) },
                version: tag.flatMap { $0.hasPrefix("W/") ? nil : $0 },
                hasParts: answer.status == 206)
        }
    }

    /// Runs one HTTP request to completion, and calls `read` with the response before releasing it.
    private func run<Result>(
        _ request: TransferRequest, read: (ServerAnswer, [UInt8]) throws(DownloadError) -> Result
    ) throws(DownloadError) -> Result {
        guard transfers.start(request, in: 0) else {
            throw DownloadError("\(request.url) is not a valid URL.")
        }
        defer { transfers.end(0) }
        var first: (time: Instant, byteCount: Int)?
        while transfers.state(of: 0).code == nil {
            transfers.wait(atMost: .seconds(1))
            let received = transfers.state(of: 0).received
            if first == nil, received > 0 { first = (now(), received) }
        }
        if let first {
            timedByteCount += transfers.state(of: 0).received - first.byteCount
            timedSeconds += now().since(first.time).seconds
        }
        return try read(transfers.answer(of: 0), transfers.body(of: 0))
    }
}
