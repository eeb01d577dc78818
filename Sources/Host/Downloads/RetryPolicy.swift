import Primitives

/// Decides which failed HTTP requests of a download are retried, and after how long.
///
/// A value holds the backoff that the connections of one file transfer share. `Limits` bounds the
/// number of failures and the length of a pause.
struct RetryPolicy: Hashable, Sendable {
    /// Whether an HTTP request succeeded, and if not, whether to retry it.
    enum Verdict {
        case succeeded
        /// The server is rate limiting or overloaded. The request is retried, with one connection
        /// fewer and not before the time that the server asks for.
        case busy
        /// The connection or the server failed. The request is retried.
        case broken
        /// The request failed permanently, so a retry will not help.
        case refused
    }

    static func verdict(on answer: ServerAnswer) -> Verdict {
        if answer.fileError != nil { return .refused }
        if answer.isRefusedByStorage { return .broken }
        switch answer.status {
        case 429, 503: return .busy
        case 408, 500...599: return .broken
        case 400...499: return .refused
        default: break
        }
        switch answer.code {
        case 0: return (200...299).contains(answer.status) ? .succeeded : .refused
        // Malformed URLs, certificate errors and redirect loops are permanent.
        case 1, 3, 47, 60, 77: return .refused
        default: return .broken
        }
    }

    /// Returns the retry delay from `Retry-After` (RFC 9110), or else from the end of the
    /// `RateLimit` window (`"api";r=0;t=55`, draft-ietf-httpapi-ratelimit-headers-09).
    /// Hugging Face sends `RateLimit` with every response, so it counts only with status 429, and
    /// only for a quota that has no requests remaining.
    static func requestedPause(status: Int, retryAfter: String?, rateLimit: String?) -> Interval? {
        let quotas = status == 429 ? rateLimit?.split(separator: ",") ?? [] : []
        let resets = quotas.compactMap { quota -> Int? in
            let fields = quota.split(separator: ";").map { String($0).trimmed }
            guard fields.contains("r=0") else { return nil }
            return fields.first { $0.hasPrefix("t=") }.flatMap { Int($0.dropFirst(2)) }
        }
        let seconds = retryAfter.flatMap { Int($0) } ?? resets.max()
        return seconds.map { Interval.seconds(min(max(0, $0), 86_400)) }
    }

    // MARK: listings and headers

    /// How long to wait before a request for a listing or a header is repeated, or nil to give up.
    /// An unreachable server is not retried, because the user should hear about it right away.
    static func metadataPause(after answer: ServerAnswer, attemptCount: Int) -> Interval? {
        let pause = answer.pause ?? .seconds(attemptCount)
        guard [.busy, .broken].contains(verdict(on: answer)), answer.status != 0,
            !answer.isRedirectUnanswered,
            attemptCount < Limits.metadataAttemptCount, pause <= Limits.downloadPauseTime
        else { return nil }
        return pause
    }

    // MARK: file transfers

    /// How many requests may run at once.
    private(set) var connectionCount: Int
    /// The time before which no request may start.
    private(set) var pauseEnd = Instant.origin
    /// How many consecutive requests made no progress.
    private var failureCount = 0

    init(connectionCount: Int) { self.connectionCount = connectionCount }

    /// How much of the pause that a busy server asks for is granted by a file transfer.
    static func granted(_ pause: Interval) -> Interval { min(pause, Limits.downloadPauseTime) }

    mutating func noteProgress() { failureCount = 0 }

    mutating func noteBusyServer() { connectionCount = max(1, connectionCount - 1) }

    /// Pauses all requests after one has ended early, for a time that doubles with each consecutive
    /// failure from 0.5 s to 32 s. Returns false if the transfer should give up.
    mutating func backOff(hasProgressed: Bool, requestedPause: Interval?, at now: Instant) -> Bool {
        if !hasProgressed { failureCount += 1 }
        let pause = Interval.milliseconds(250).doubled(max(1, failureCount), upTo: .seconds(32))
        pauseEnd = max(pauseEnd, now + max(pause, Self.granted(requestedPause ?? .zero)))
        return failureCount < Limits.downloadFailureCount
    }
}
