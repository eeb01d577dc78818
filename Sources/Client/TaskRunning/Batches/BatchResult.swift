import JSON
public import Primitives

/// The outcome of one request of a batch: an HTTP response, or an error that prevented one.
public struct BatchResult: Sendable {
    static let idPrefix = "batch_req_"

    public let request: BatchRequest
    public let response: (status: Int, body: String)?
    /// Why the request failed, or nil if it succeeded.
    public let problem: BatchProblem?
    /// The hash of the model and the settings that have determined the response.
    public var fingerprint: String?
    public var authorship = Authorship()

    public init(
        _ request: BatchRequest, response: (status: Int, body: String)? = nil,
        error: (code: String, message: String)? = nil
    ) {
        (self.request, self.response) = (request, response)
        problem = error.map { BatchProblem(request.location, $0.code, $0.message) }
    }

    /// The result as a line in OpenAI's format.
    public var json: String {
        var (line, object) = (JSONLine(), JSONLine())
        line.add("id", Self.idPrefix + request.digest.text)
        if let text = request.customID.string {
            line.add("custom_id", text)
        } else {
            line.add("custom_id", raw: JSONText.of(request.customID))
        }
        if let response {
            object.add("status_code", response.status)
            object.add("request_id", request.digest.text)
            // In JSON, a raw newline is only whitespace and cannot occur inside a string.
            let bytes = response.body.utf8.map { $0 == 0x0A ? 0x20 : $0 }
            object.add("body", raw: String(decoding: bytes, as: UTF8.self))
        } else if let problem {
            object.add("code", problem.code)
            object.add("message", problem.message)
        }
        line.add("response", raw: response == nil ? "null" : object.text)
        line.add("error", raw: response == nil ? object.text : "null")
        if let fingerprint { line.add("fingerprint", fingerprint) }
        return line.text
    }
}
