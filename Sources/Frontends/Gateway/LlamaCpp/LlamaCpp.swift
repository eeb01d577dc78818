import Chats
import JSON
import Primitives

/// The routes of llama.cpp's own API that generate text: `/completion`, and `/infill` for its
/// editor plugins.
enum LlamaCpp {
    static func completion(_ fields: RequestFields, _ call: GatewayCall) throws(GatewayError)
        -> GatewayAction
    {
        try answer(try OpenAI.prompts(fields), fields, call)
    }

    static func infill(_ fields: RequestFields, _ call: GatewayCall) throws(GatewayError)
        -> GatewayAction
    {
        try answer([.infill(gap(fields))], fields, call)
    }

    private static func answer(
        _ prompts: [AnswerRequest.Prompt], _ fields: RequestFields, _ call: GatewayCall
    ) throws(GatewayError) -> GatewayAction {
        // With 0, the plugins have their snippets cached ahead of the next completion.
        let limit = try fields.tokenLimit("n_predict", least: 0)
        var request = try OpenAI.request(fields, prompts, tokenLimit: limit, call)
        (request.cutsLongChats, request.wantsTokenIDs) = (
            true, try fields.bool("return_tokens") ?? false
        )
        let writer = LlamaCppWriter(
            request, isStream: try fields.bool("stream") ?? false,
            selection: Set(try fields.array("response_fields")?.compactMap(\.string) ?? []))
        return .answer(request, writer)
    }

    private static func gap(_ fields: RequestFields) throws(GatewayError) -> Infill {
        var infill = Infill(
            prefix: try fields.required("input_prefix", fields.string("input_prefix")),
            suffix: try fields.required("input_suffix", fields.string("input_suffix")))
        // This is the cursor's line up to the cursor.
        infill.prefix += try fields.string("prompt") ?? ""
        infill.snippets = []
        for extra in try fields.objects("input_extra") ?? [] {
            let text = try extra.required("text", extra.string("text"))
            infill.snippets?.append(.init(path: try extra.string("filename") ?? "tmp", text: text))
        }
        infill.indentCount = try fields.ceiling("n_indent", least: 0) ?? 0
        if let time = try fields.integer("t_max_predict_ms", in: -1...Int(Int32.max)), time > 0 {
            infill.timeLimit = .milliseconds(time)
        }
        return infill
    }
}
