import Chats
import JSON

/// Logprobs in OpenAI's format.
extension OpenAI {
    /// Serializes one token's logprob and top alternatives as an element of an OpenAI chat
    /// response's `logprobs.content`.
    static func chatReport(_ report: TokenReport) -> JSONLine { chatReport(report, byID: false) }

    static func chatReport(_ report: TokenReport, byID: Bool) -> JSONLine {
        var line = candidate(report.chosen, byID: byID)
        line.add("top_logprobs", report.best.map { candidate($0, byID: byID) })
        return line
    }

    private static func candidate(_ candidate: TokenReport.Candidate, byID: Bool) -> JSONLine {
        var line = JSONLine()
        line.add("token", name(of: candidate, byID: byID))
        line.add("logprob", raw: number(candidate.logProbability))
        line.add("bytes", candidate.bytes.map(Int.init))
        return line
    }

    /// Formats a logprob as JSON. Client libraries don't allow infinity, so OpenAI's specification
    /// uses -9999 for very unlikely tokens.
    static func number(_ logProbability: Double?) -> String {
        guard let logProbability else { return "null" }
        return JSONText.number(max(logProbability, -9_999))
    }

    static func name(of candidate: TokenReport.Candidate, byID: Bool) -> String {
        byID ? "token_id:\(candidate.id)" : tokenText(candidate.bytes)
    }

    /// A token's text. As in OpenAI's API, a partial UTF-8 character is written as escaped bytes.
    static func tokenText(_ bytes: [UInt8]) -> String {
        if let text = String(validating: bytes, as: UTF8.self) { return text }
        let digits = bytes.map { "\\x" + ($0 < 16 ? "0" : "") + String($0, radix: 16) }
        return "bytes:" + digits.joined()
    }
}
