import Chats
import JSON
import Primitives

/// The manual's page on request fields.
public enum FieldReference {
    /// Larger sets come first, so that they stand for their members.
    private static let names: [(kinds: RequestKinds, name: String, requests: String)] = [
        (.all.subtracting(.options), "All", "All of those below"),
        (.sampled, "Generation", "The next six, and Options"),
        (
            .chat, "Chat",
            "`/v1/chat/completions` and its `input_tokens`, `/apply-template`, and `/tokenize` "
                + "with `messages`"
        ),
        (.completions, "Text", "`/v1/completions`"),
        (.responses, "Responses", "`/v1/responses` and its `input_tokens`"),
        (.messages, "Messages", "`/v1/messages` and its `count_tokens`"),
        (.completion, "Native", "llama.cpp's `/completion`"),
        (.infill, "Infill", "`/infill`"),
        (.ollama, "Ollama", "Both of the next"),
        (.ollamaChat, "Ollama chat", "`/api/chat`"),
        (.ollamaGenerate, "Ollama generate", "`/api/generate`"),
        (.options, "Options", "The object `options` in those two"),
        (.embeddings, "Embeddings", "`/v1/embeddings`"),
        (.ollamaEmbed, "Ollama embed", "`/api/embed`"),
        (.ollamaOlderEmbed, "Ollama embeddings", "`/api/embeddings`"),
        (.rerank, "Reranking", "`/v1/rerank`"),
        (.tokenize, "Tokenize", "`/tokenize`"), (.detokenize, "Detokenize", "`/detokenize`"),
        (.counting, "Counting", "Those of Chat, Responses and Messages that only count or render"),
        (.ollamaModel, "Ollama model", "`/api/show` and `/api/pull`"),
    ]

    public static var page: String {
        let refused = FieldRule.refused.map { rule in
            guard case .refused(let neutral) = rule.treatment else { preconditionFailure() }
            let sentence = rule.note.prefix(1).uppercased() + rule.note.dropFirst() + "."
            return row(rule, "\(words(for: neutral)) | \(sentence)")
        }
        return """
            # Request fields

            Every field in the requests of OpenAI, Anthropic, Ollama, vLLM and llama.cpp is honored,
            harmless or refused. Null counts as absent. The fields of single messages and tools are
            described in the [API reference](http-api.md), and unknown ones there are not reported.

            Any other field is accepted and reported: in the response's header `X-Ignored-Fields`,
            once in the server's log, and by a batch's first pass. So is a field that only another
            route honors, such as `temperature` outside Ollama's `options`, and one that disagrees
            with another name for the same setting. A report lists at most
            \(Limits.ignoredFieldCount) fields.

            The tables name the requests as follows:

            | Name | Requests |
            | --- | --- |
            \(names.map { "| \($0.name) | \($0.requests) |\n" }.joined())
            ## Honored

            | Fields | Requests | Behavior |
            | --- | --- | --- |
            \(FieldRule.honored.map { row($0, $0.note) }.joined())
            ## Harmless

            These are accepted, and have no effect.

            | Fields | Requests | Reason |
            | --- | --- | --- |
            \(FieldRule.harmless.map { row($0, $0.note) }.joined())
            ## Refused

            These get status 400 with the code `unsupported_parameter`, unless their value changes
            nothing. *Off* stands for `false`, 0, -1, and an empty string, list or object.

            | Fields | Requests | Accepted | Remedy |
            | --- | --- | --- | --- |
            \(refused.joined())
            """
    }

    private static func row(_ rule: FieldRule, _ cells: String) -> String {
        var (left, requests) = (rule.kinds, [String]())
        for (kinds, name, _) in names where left.isSuperset(of: kinds) {
            requests.append(name)
            left = name == "All" ? [] : left.subtracting(kinds)
        }
        let fields = rule.names.map { "`\($0)`" }.joined(separator: ", ")
        return "| \(fields) | \(requests.joined(separator: ", ")) | \(cells) |\n"
    }

    private static func words(for neutral: FieldRule.Neutral) -> String {
        switch neutral {
        case .off: "Off"
        case .among([]): "Null"
        case .among(let values): values.map { "`\($0.text)`" }.joined(separator: ", ")
        case .negative: "Below 0"
        case .atMost(let most): "Up to \(most)"
        }
    }
}
