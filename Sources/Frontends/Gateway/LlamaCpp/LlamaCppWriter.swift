import Chats
import JSON

/// Serializes completions in llama.cpp's own format: an object, an array of several, or a stream.
struct LlamaCppWriter: AnswerWriter {
    let isStream: Bool
    /// The paths of the fields that the client wants, such as `timings/prompt_n`. Empty for all.
    private let selection: Set<String>
    private var answers: [(beginning: AnswerBeginning?, text: String, ids: [Int], result: String?)]

    init(_ request: AnswerRequest, isStream: Bool, selection: Set<String>) {
        (self.isStream, self.selection) = (isStream, selection)
        answers = Array(
            repeating: (nil, "", [], nil), count: request.prompts.count * request.answerCount)
    }

    var contentType: String { isStream ? "text/event-stream; charset=utf-8" : "application/json" }

    mutating func write(_ event: AnswerEvent) -> String {
        switch event {
        case .began(let index, let beginning): answers[index].beginning = beginning
        case .text(let index, let text, let reports):
            guard !isStream else { return chunk(text, reports.map(\.chosen.id), of: index) }
            answers[index].text += text
            answers[index].ids += reports.map(\.chosen.id)
        case .ended(let index, let end):
            var line = selected(result(of: index, end))
            line.addVerification(of: [end])
            answers[index].result = line.text
            if isStream { return "data: \(line.text)\n\n" }
        case .failed(let error): return "data: \(OpenAI.body(of: error))\n\n"
        case .prompt, .repaired, .chain, .notice, .encoding, .reading: break
        }
        return ""
    }

    func keepalive() -> String {
        answers.firstIndex { $0.result == nil }.map { chunk("", [], of: $0) } ?? ""
    }

    func finish() -> String {
        let results = answers.compactMap(\.result).joined(separator: ",")
        return isStream ? "" : answers.count == 1 ? results : "[\(results)]"
    }

    private func chunk(_ text: String, _ ids: [Int], of index: Int) -> String {
        var line = JSONLine()
        line.add("index", index)
        line.add("content", text)
        line.add("tokens", ids)
        line.add("stop", false)
        return "data: \(line.text)\n\n"
    }

    private func result(of index: Int, _ end: AnswerEnd) -> JSONLine {
        var line = JSONLine()
        guard let beginning = answers[index].beginning else { return line }
        let word = if case .stopString(let text) = end.reason { text } else { "" }
        line.add("index", index)
        line.add("content", answers[index].text)
        line.add("tokens", answers[index].ids)
        line.add("stop", true)
        line.add("stop_type", end.reason == .stop ? "eos" : word.isEmpty ? "limit" : "word")
        line.add("stopping_word", word)
        line.add("model", beginning.model.name)
        line.add("truncated", beginning.isShortened)
        line.add("tokens_evaluated", beginning.promptTokenCount)
        line.add("tokens_predicted", end.tokenCount)
        // The plugins show this as the part of the context that is in use.
        line.add("tokens_cached", beginning.promptTokenCount + end.tokenCount)
        var (settings, timings) = (JSONLine(), JSONLine())
        settings.add("n_ctx", beginning.model.contextLength)
        settings.add("seed", raw: "\(beginning.seed)")
        line.add("generation_settings", settings)
        timings.add("cache_n", end.cachedTokenCount)
        let readCount = beginning.promptTokenCount - end.cachedTokenCount
        for (name, count, microseconds) in [
            ("prompt", readCount, end.firstTokenMicroseconds),
            ("predicted", end.tokenCount, end.decodeMicroseconds),
        ] {
            let milliseconds = Double(max(1, microseconds)) / 1_000
            timings.add(name + "_n", count)
            timings.add(name + "_ms", milliseconds)
            timings.add(name + "_per_token_ms", milliseconds / Double(max(1, count)))
            timings.add(name + "_per_second", Double(count) * 1_000 / milliseconds)
        }
        line.add("timings", timings)
        return line
    }

    /// The fields of a result that the client wants, each named by its whole path.
    private func selected(_ result: JSONLine) -> JSONLine {
        guard !selection.isEmpty else { return result }
        var line = JSONLine()
        func add(_ object: JSONObject?, at path: String) {
            for (key, value) in zip(object?.keys ?? [], object?.values ?? []) {
                if selection.contains(path + key) { line.add(path + key, raw: JSONText.of(value)) }
                add(value.object, at: path + key + "/")
            }
        }
        add(try? JSONValue(parsing: Array(result.text.utf8)).object, at: "")
        return line
    }
}
