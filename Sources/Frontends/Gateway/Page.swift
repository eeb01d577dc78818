import CPage

/// What a person sees who opens the server's address in a browser: chats, and the mesh as a map.
/// All of its files are in the program, so that it works without the internet.
///
/// It asks `v1/models`, `v1/chat/completions`, `v1/messages/count_tokens`, and `mesh`, which gives
/// a JSON object:
///
/// - `nodeCount`, `idleCount`, `nodes` and `models` as in `bored health --json`.
/// - `isAlone`: whether this computer answers without a mesh.
/// - `ownModels`: the names of models that this computer can answer with while nobody else can.
/// - `memoryMebibytes`: this machine's memory for models.
/// - `suggestions`: models that would fit into it, each with its `name`, `byteCount`, `repository`,
///   the `command` that fetches it, and a word `about` it.
/// - `energy`: `tokensPerJoule` and `pricePerMillionTokens`.
///
/// What is absent or null is not shown. Errors have OpenAI's form, `{"error":{"message":…}}`.
extension Gateway {
    /// Where the page's parts are; the page itself is at `/`.
    static let pagePartsPath = "/page/"

    /// What stands at `/` for those who don't ask for HTML, as browsers do: many programs look
    /// there whether a server of Ollama's kind runs, some for exactly these words.
    private static let greeting: GatewayReply = {
        var reply = GatewayReply(
            contentType: "text/plain; charset=utf-8", body: "Ollama is running")
        reply.headers["Vary"] = "Accept"
        return reply
    }()

    /// The page or a part of it; nil where this path has none. A browser that says by
    /// `If-None-Match` which one it has is only told that this is still right.
    public static func page(
        at path: String, accept: String? = nil, known: String? = nil
    ) -> GatewayReply? {
        guard path == "/" || path.hasPrefix(pagePartsPath) else { return nil }
        if path == "/", accept?.contains("text/html") != true { return greeting }
        let name = path == "/" ? "" : String(path.dropFirst(pagePartsPath.count))
        guard path == "/" || !name.isEmpty, let part = parts[name] else { return nil }
        var reply =
            known == part.tag
            ? GatewayReply(status: 304, contentType: part.contentType, body: "")
            : GatewayReply(contentType: part.contentType, body: part.text)
        // The page itself says what it may load and run; only a header can forbid frames.
        reply.headers = [
            "Content-Security-Policy": "frame-ancestors 'none'", "Cache-Control": "no-cache",
            "ETag": part.tag, "Referrer-Policy": "no-referrer", "Vary": "Accept",
            "X-Content-Type-Options": "nosniff",
        ]
        return reply
    }

    private struct Part {
        var contentType: String
        var text: String
        /// Differs where the text does.
        var tag: String
    }

    private static let parts: [String: Part] = {
        var parts: [String: Part] = [:]
        for index in 0..<bored_page_part_count() {
            let part = unsafe bored_page_part(index)
            // Constant data of the program: it lives as long as the process does.
            let bytes = unsafe UnsafeRawBufferPointer(
                start: part.bytes, count: Int(part.byte_count))
            // FNV-1a, which is enough to tell one release from another.
            let sum = unsafe bytes.reduce(0xcbf2_9ce4_8422_2325 as UInt64) { sum, byte in
                (sum ^ UInt64(byte)) &* 0x100_0000_01b3
            }
            // So are the names.
            parts[unsafe String(cString: part.name)] = unsafe Part(
                contentType: String(cString: part.content_type),
                text: String(decoding: bytes, as: UTF8.self),
                tag: "\"\(String(sum, radix: 16))\"")
        }
        return parts
    }()
}
