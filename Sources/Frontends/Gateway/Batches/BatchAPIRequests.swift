public import JSON
import Primitives

/// The routes of OpenAI's Files and Batch APIs.
public enum BatchRoute: Sendable {
    case upload, listFiles, file, deleteFile, content
    case create, listBatches, batch, cancel
}

/// The body of `POST /v1/files`.
public struct FileUpload {
    public let name: String
    public let bytes: ArraySlice<UInt8>
    public let lifeSeconds: Int

    public init(_ call: GatewayCall) throws(GatewayError) {
        let form = try MultipartForm(call.body, contentType: call.headers["content-type"] ?? "")
        guard form["purpose"]?.text == "batch" else {
            throw GatewayError(
                .invalidRequest, "'purpose' must be 'batch': this server stores no other files.",
                parameter: "purpose")
        }
        guard let file = form["file"], !file.bytes.isEmpty else {
            throw GatewayError(.invalidRequest, "'file' is missing or empty.", parameter: "file")
        }
        (name, bytes) = (String((file.fileName ?? "upload").unicodeScalars.prefix(255)), file.bytes)
        var expiry = JSONObject()
        for key in ["anchor", "seconds"] {
            guard let text = (form["expires_after[\(key)]"] ?? form["expires_after.\(key)"])?.text
            else { continue }
            expiry.set(Int64(text).map(JSONValue.integer) ?? .string(text), for: key)
        }
        lifeSeconds = try RequestFields(.object(expiry), named: "expires_after").lifeSeconds()
    }
}

/// The body of `POST /v1/batches`.
public struct NewBatch {
    private static let endpoints = [
        "/v1/chat/completions", "/v1/completions", "/v1/responses", "/v1/embeddings", "/v1/rerank",
    ]

    public let fileID: String
    public let endpoint: String
    public let window: (text: String, seconds: Int)
    public let metadata: JSONValue
    public let outputLifeSeconds: Int

    public init(_ body: [UInt8]) throws(GatewayError) {
        guard body.count <= Limits.newBatchByteCount else {
            throw GatewayError(
                .tooLarge, "The body is too large. Upload the requests to /v1/files.")
        }
        let fields = try RequestFields(body)
        fileID = try fields.required("input_file_id", fields.string("input_file_id"))
        let path = try fields.required("endpoint", fields.string("endpoint"))
        guard let known = Self.endpoints.first(where: { Gateway.isSameRoute($0, path) }) else {
            throw fields.wrong(
                "endpoint", "'endpoint' must be one of \(Self.endpoints.joined(separator: ", ")).")
        }
        endpoint = known
        let text = try fields.string("completion_window") ?? "24h"
        let unit = text.hasSuffix("h") ? 3_600 : text.hasSuffix("d") ? 86_400 : 0
        window = (text, Int(UInt16(text.dropLast()) ?? 0) * unit)
        guard (1...Limits.storedFileSeconds).contains(window.seconds) else {
            throw fields.wrong(
                "completion_window", "'completion_window' must be from 1h to 30d, such as 24h.")
        }
        metadata = fields["metadata"] ?? .null
        let pairs = metadata.object ?? JSONObject()
        guard metadata == .null || metadata.object != nil, pairs.keys.count <= 16,
            pairs.keys.allSatisfy({ $0.unicodeScalars.count <= 64 }),
            pairs.values.allSatisfy({ $0.string?.unicodeScalars.count ?? .max <= 512 })
        else {
            throw fields.wrong(
                "metadata",
                "'metadata' takes up to 16 strings of 512 characters, under names of 64.")
        }
        outputLifeSeconds =
            try fields.object("output_expires_after")?.lifeSeconds() ?? Limits.storedFileSeconds
    }
}

/// The query of a request for a page of files or batches.
public struct ListQuery {
    public private(set) var limit: Int
    /// The last ID of the page before, which may have been deleted since.
    public private(set) var after: String?
    public private(set) var isAscending = false
    public private(set) var purpose: String?

    public init(_ query: String?, standardLimit: Int, maximum: Int) throws(GatewayError) {
        limit = standardLimit
        for pair in (query ?? "").split(separator: "&") {
            let words = pair.split(separator: "=", maxSplits: 1).map(\.percentDecoded)
            guard words.count == 2 else { continue }
            let (name, value) = (words[0], words[1])
            switch name {
            case "after": after = value
            case "purpose": purpose = value
            case "order" where value == "asc" || value == "desc": isAscending = value == "asc"
            case "limit" where (1...maximum).contains(Int(value) ?? 0): limit = Int(value) ?? 0
            case "order", "limit":
                let wanted = name == "order" ? "asc or desc" : "from 1 to \(maximum)"
                throw GatewayError(.invalidRequest, "'\(name)' must be \(wanted).", parameter: name)
            default: break
            }
        }
    }

    /// The reply, given the objects from the cursor on: one more than the limit if there are more.
    public func page(of objects: [(id: String, json: String)]) -> String {
        let shown = objects.prefix(limit)
        var line = JSONLine()
        line.add("object", "list")
        line.add("data", raw: "[\(shown.map(\.json).joined(separator: ","))]")
        line.add("first_id", raw: shown.first.map { JSONText.quoted($0.id) } ?? "null")
        line.add("last_id", raw: shown.last.map { JSONText.quoted($0.id) } ?? "null")
        line.add("has_more", objects.count > limit)
        return line.text
    }
}

extension RequestFields {
    /// Reads an expiration policy.
    fileprivate func lifeSeconds() throws(GatewayError) -> Int {
        guard try string("anchor") ?? "created_at" == "created_at" else {
            throw wrong("anchor", "'anchor' must be 'created_at'.")
        }
        return try integer("seconds", in: 3_600...Limits.storedFileSeconds)
            ?? Limits.storedFileSeconds
    }
}
