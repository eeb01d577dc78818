import JSON

/// Log-probabilities of tokens as OpenAI's clients read them.
extension OpenAI {
    /// A token in a chat's `logprobs.content`.
    static func chatReport(_ report: TokenReport) -> JSONLine {
        var line = candidate(report.chosen)
        line.add("top_logprobs", report.best.map(candidate))
        return line
    }

    private static func candidate(_ candidate: TokenReport.Candidate) -> JSONLine {
        var line = JSONLine()
        line.add("token", tokenText(candidate.bytes))
        line.add("logprob", raw: number(candidate.logProbability))
        line.add("bytes", candidate.bytes.map(Int.init))
        return line
    }

    /// Types allow no infinity: "very unlikely" is this number, by the specification.
    static func number(_ logProbability: Double?) -> String {
        guard let logProbability else { return "null" }
        return JSONText.number(max(logProbability, -9_999))
    }

    /// A part of a character is told by its bytes, as OpenAI does.
    static func tokenText(_ bytes: [UInt8]) -> String {
        if let text = String(validating: bytes, as: UTF8.self) { return text }
        let digits = bytes.map { "\\x" + ($0 < 16 ? "0" : "") + String($0, radix: 16) }
        return "bytes:" + digits.joined()
    }
}
