import Primitives

/// The outcome of an HTTP request: its status, transport error and relevant headers.
struct ServerAnswer: Hashable, Sendable {
    /// The HTTP status of the server's response to a download request, or 0 if there was no
    /// response.
    var status = 0
    /// libcurl's result code (libcurl-errors(3)), or 0 on success.
    var code = 0
    /// libcurl's error message for a failed HTTP request.
    var reason = ""
    /// The HTTP status with which a proxy refused to open a tunnel to the download server; 0 if
    /// none refused.
    var proxyStatus = 0
    /// The errno if writing the downloaded data to its file failed.
    var fileError: Int32?
    /// The X-Error-Code and X-Error-Message headers, in which Hugging Face says why it refused a
    /// request.
    var errorCode = ""
    var errorMessage = ""
    /// How long the server asked clients to wait before retrying.
    var pause: Interval?
    /// The host of the storage server that responded, if the request was redirected to one.
    var storageHost: String?

    /// Whether the server redirected to a host that then gave no response.
    var isRedirectUnanswered: Bool { (300...399).contains(status) && code != 0 }

    /// A signed URL can expire, or be refused by mistake. The next request gets a new one.
    var isRefusedByStorage: Bool { status == 403 && storageHost != nil && errorCode.isEmpty }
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
            pause: RetryPolicy.requestedPause(
                status: state.status, retryAfter: header("Retry-After", of: slot),
                rateLimit: header("RateLimit", of: slot)),
            storageHost: header("Location", of: slot).flatMap {
                $0.contains("://") && $0.isPlain ? Explanation.host(of: $0) : nil
            })
    }
}
