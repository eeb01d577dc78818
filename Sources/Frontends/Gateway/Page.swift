import CPage

/// The web UI: a chat client and a map of the mesh. Its files are embedded in the program, so it
/// works offline.
///
/// It uses the model list, chat completions, token counting and the mesh status, a JSON object with
/// these fields:
///
/// - `nodeCount`, `idleCount`, `nodes` and `models`, as in `bored health --json`.
/// - `fleet`: the user's computers and their models, and `defaultModel`.
/// - `findings`: as in `bored status --json`.
/// - `isAlone`: whether the server runs without a mesh.
/// - `ownModels`: the names of the models that this computer can run when no other node can.
/// - `memoryMebibytes`: this machine's memory for models.
/// - `suggestions`: models that would fit, each with its `name`, `byteCount`, `repository`, the
///   `command` that downloads it, and a short description in `about`.
/// - `suggestedFor`: the `memoryMebibytes` and `computerCount` that the suggestions fit, and
///   `isLocal`, whether that is this computer alone.
/// - `storedModels`: the names of the stored models that the mesh could load.
/// - `isShared`: whether phones are admitted with the key of `bored page --share`.
/// - `isInstalled`: whether the server is the installed service.
/// - `energy`: `tokensPerJoule` and `pricePerMillionTokens`.
///
/// Absent and null fields are not shown. Errors use OpenAI's format, `{"error":{"message":…}}`.
extension Gateway {
    /// The response to `GET /` for clients that don't accept HTML. Many programs probe that path to
    /// detect an Ollama server, and some expect exactly this text.
    private static let greeting: GatewayReply = {
        var reply = GatewayReply(
            contentType: "text/plain; charset=utf-8", body: "Ollama is running")
        reply.headers["Vary"] = "Accept"
        return reply
    }()

    /// The HTTP response that serves the web UI's file at `path`, or nil if there is no such file.
    /// The status is 304 if `known`, the value of `If-None-Match`, is the file's current ETag.
    public static func page(
        at path: String, accept: String? = nil, known: String? = nil
    ) -> GatewayReply? {
        guard let found = match(path) else { return nil }
        let isHome = found.route.builtin == BuiltinRoute.home
        guard isHome || found.route.builtin == BuiltinRoute.asset else { return nil }
        if isHome, accept?.contains("text/html") != true { return greeting }
        let name: String = found.id ?? ""
        guard isHome || !name.isEmpty, let part = parts[name] else { return nil }
        var reply =
            known == part.tag
            ? GatewayReply(status: 304, contentType: part.contentType, body: "")
            : GatewayReply(contentType: part.contentType, bytes: part.bytes)
        // The HTML declares the rest of the policy, but only a header can forbid framing.
        reply.headers = [
            "Content-Security-Policy": "frame-ancestors 'none'", "Cache-Control": "no-cache",
            "ETag": part.tag, "Referrer-Policy": "no-referrer", "Vary": "Accept",
            "X-Content-Type-Options": "nosniff",
        ]
        return reply
    }

    /// One embedded file of the web UI.
    private struct Part {
        var contentType: String
        var bytes: [UInt8]
        /// The HTTP ETag of a web UI file: a hash of its contents.
        var tag: String
    }

    private static let parts: [String: Part] = {
        var parts: [String: Part] = [:]
        for index in 0..<bored_page_part_count() {
            let part = unsafe bored_page_part(index)
            // The bytes are static data, valid for the life of the process.
            let bytes = unsafe UnsafeRawBufferPointer(
                start: part.bytes, count: Int(part.byte_count))
            // FNV-1a is enough to distinguish releases.
            let sum = unsafe bytes.reduce(0xcbf2_9ce4_8422_2325 as UInt64) { sum, byte in
                (sum ^ UInt64(byte)) &* 0x100_0000_01b3
            }
            // The C strings are static too.
            parts[unsafe String(cString: part.name)] = unsafe Part(
                contentType: String(cString: part.content_type),
                bytes: Array(bytes),
                tag: "\"\(String(sum, radix: 16))\"")
        }
        return parts
    }()
}
