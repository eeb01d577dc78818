import JSON

/// The OpenAI-compatible API, which most clients use.
enum OpenAI {
    static func body(of error: GatewayError) -> String {
        var line = JSONLine()
        line.add("error", object(of: error))
        return line.text
    }

    /// Serializes an error as OpenAI's error object. Client libraries require all of `message`,
    /// `type`, `param` and `code`.
    static func object(of error: GatewayError) -> JSONLine {
        let (type, code) = names(of: error.kind)
        var line = JSONLine()
        line.add("message", error.message)
        line.add("type", error.isOverQuota ? GatewayError.quotaCode : type)
        line.add("param", raw: error.parameter.map(JSONText.quoted) ?? "null")
        line.add("code", raw: (error.code ?? code).map(JSONText.quoted) ?? "null")
        return line
    }

    private static func names(of kind: GatewayError.Kind) -> (type: String, code: String?) {
        switch kind {
        case .invalidRequest, .notFound, .wrongMethod, .tooLarge, .unsupportedEncoding:
            ("invalid_request_error", nil)
        case .unauthorized: ("authentication_error", "invalid_api_key")
        case .forbidden: ("permission_error", nil)
        case .busy: ("rate_limit_error", "rate_limit_exceeded")
        case .unavailable: ("server_error", "unavailable")
        case .failed: ("server_error", nil)
        }
    }
}
