import Chats
import JSON
import Primitives
import Transformers

/// The routes that show what a model reads. Each takes the requests of both llama.cpp and vLLM, and
/// its response has the fields of both.
enum Tokenizing {
    static func tokenize(_ fields: RequestFields, _ call: GatewayCall) throws(GatewayError)
        -> GatewayAction
    {
        let request =
            fields["messages"] == nil
            ? try textRequest(fields) : try OpenAI.chatRequest(fields, call).0
        let hasPieces = try fields.bool("with_pieces") ?? false
        let hasTexts = try fields.bool("return_token_strs") ?? false
        return .tokenize(request) { tokens throws(GatewayError) in
            guard tokens.ids.count <= Limits.positionCount else {
                throw GatewayError(
                    .tooLarge,
                    "The text has more than \(Limits.positionCount) tokens. Send it in parts.")
            }
            var line = JSONLine()
            if hasPieces {
                line.add("tokens", tokens.ids.map { piece($0, tokens.bytes($0)) })
            } else {
                line.add("tokens", tokens.ids)
            }
            line.add("count", tokens.ids.count)
            line.add("max_model_len", tokens.contextLength)
            if hasTexts {
                line.add("token_strs", tokens.ids.map { OpenAI.tokenText(tokens.bytes($0)) })
            }
            return GatewayReply(body: line.text)
        }
    }

    static func detokenize(_ fields: RequestFields, _ call: GatewayCall) throws(GatewayError)
        -> GatewayAction
    {
        let ids = try fields.required(
            "tokens", fields.tokenIDs("tokens", limit: Limits.positionCount))
        return text(of: try request(.tokens(ids), fields), as: ["content", "prompt"])
    }

    static func applyTemplate(_ fields: RequestFields, _ call: GatewayCall) throws(GatewayError)
        -> GatewayAction
    {
        text(of: try OpenAI.chatRequest(fields, call).0, as: ["prompt"])
    }

    static func countChat(_ fields: RequestFields, _ call: GatewayCall) throws(GatewayError)
        -> GatewayAction
    {
        count(try OpenAI.chatRequest(fields, call).0)
    }

    /// Counts a request's prompt, and responds in the format of OpenAI's Responses API.
    static func count(_ request: AnswerRequest) -> GatewayAction {
        .tokenize(request) { tokens in
            var line = JSONLine()
            line.add("object", "response.input_tokens")
            line.add("input_tokens", tokens.ids.count)
            return GatewayReply(body: line.text)
        }
    }

    private static func text(of request: AnswerRequest, as names: [String]) -> GatewayAction {
        .tokenize(request, wantsText: true) { tokens in
            var line = JSONLine()
            for name in names { line.add(name, tokens.text ?? "") }
            return GatewayReply(body: line.text)
        }
    }

    /// vLLM's `prompt` gets the special tokens by default, and llama.cpp's `content` does not.
    private static func textRequest(_ fields: RequestFields) throws(GatewayError) -> AnswerRequest {
        let content = try fields.string("content")
        let text = try fields.required("prompt", fields.string("prompt") ?? content)
        let isPlain = try fields.bool("parse_special") == false
        var request = try request(isPlain ? .plainText(text) : .text(text), fields)
        let flags = [try fields.bool("add_special_tokens"), try fields.bool("add_special")]
        request.addsSpecialTokens = flags.compactMap(\.self).first ?? (content == nil)
        return request
    }

    private static func request(_ prompt: AnswerRequest.Prompt, _ fields: RequestFields)
        throws(GatewayError) -> AnswerRequest
    {
        AnswerRequest(model: try fields.string("model") ?? "", prompts: [prompt], sampling: .greedy)
    }

    /// A token with its text, or with its bytes if they are part of a character.
    private static func piece(_ id: Int, _ bytes: [UInt8]) -> JSONLine {
        var line = JSONLine()
        line.add("id", id)
        if let text = String(validating: bytes, as: UTF8.self) {
            line.add("piece", text)
        } else {
            line.add("piece", bytes.map(Int.init))
        }
        return line
    }
}
