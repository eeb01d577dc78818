import Chats
import JSON
import Primitives

/// Parses requests to llama.cpp's `/infill`, which its editor plugins use.
enum InfillRequest {
    static func read(_ call: GatewayCall) throws(GatewayError) -> GatewayAction {
        let fields = try RequestFields(call.body)
        guard try fields.array("lora")?.isEmpty ?? true else {
            throw .unsupported("lora", "import the adapter as a model, and name that in 'model'")
        }
        guard try fields.ceiling("n_probs", least: 0) ?? 0 == 0 else {
            throw .unsupported("n_probs", "use /v1/completions with 'suffix' and 'logprobs'")
        }
        var request = try OpenAI.request(fields, [.infill(infill(fields))], call)
        if let count = try fields.integer("n_cmpl", in: 1...Limits.answersPerRequest) {
            request.answerCount = count
        }
        // With 0, the plugins have their snippets cached ahead of the next completion.
        let limit = fields["n_predict"] == nil ? "max_tokens" : "n_predict"
        request.maximumTokenCount = try fields.ceiling(limit, least: 0)
        (request.form, request.cutsLongChats) = (try OpenAI.form(fields), true)
        let writer = InfillWriter(
            count: request.answerCount, isStream: try fields.bool("stream") ?? false,
            selection: Set(try fields.array("response_fields")?.compactMap(\.string) ?? []))
        return .answer(request, writer)
    }

    private static func infill(_ fields: RequestFields) throws(GatewayError) -> Infill {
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
