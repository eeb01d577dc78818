import Chats
import Glibc
import HTTP
import JSON
import Platform
import Presence
import Primitives

/// Tells the user, before an agent starts, if the model's context or speed won't do for it.
struct Suitability {
    let agent: CodingAgent
    let target: CodingAgent.Target
    let server: LocalServer

    private static let loadTime = Interval.seconds(30)
    private static let probeTime = Interval.seconds(10)
    private static let probeTokenCount = 128
    /// The longest wait for an agent's first response that needs no warning.
    private static let tolerableSeconds = 150
    /// How long warnings stay on a terminal before the agent may clear it.
    private static let readingSeconds: UInt32 = 3

    func report() {
        var warnings = [contextWarning, speedWarning()].compactMap { $0 }
        if agent == .claude, !warnings.isEmpty {
            warnings.append("for a shorter prompt, add: -- --tools Bash,Edit,Read,Write")
        }
        for warning in warnings { Console.note("(\(warning))") }
        if !warnings.isEmpty, isatty(STDERR_FILENO) == 1 { sleep(Self.readingSeconds) }
    }

    private var contextWarning: String? {
        guard target.contextLength < agent.leastContextLength else { return nil }
        let remedy =
            target.modelContextLength < agent.leastContextLength
            ? "Choose a model with a longer context" : "Make more room for KV caches"
        let other = [CodingAgent.codex, .aider]
            .first { $0.leastContextLength <= target.contextLength }
        return "\(agent.rawValue) needs about \(agent.leastContextLength) tokens and may fail. "
            + remedy + (other.map { ", or use \($0.rawValue)." } ?? ".")
    }

    private func speedWarning() -> String? {
        guard target.contextLength > agent.firstPromptTokenCount else { return nil }
        let time: Interval?
        do {
            guard try timePrompt(tokenCount: 1, patience: Self.loadTime) != nil else {
                return "the model is still loading or busy, so its speed is unknown."
            }
            time = try timePrompt(tokenCount: Self.probeTokenCount, patience: Self.probeTime)
        } catch {
            return "a test prompt failed: \(error)"
        }
        let secondsPerToken = (time ?? Self.probeTime).seconds / Double(Self.probeTokenCount)
        let seconds = Int(secondsPerToken * Double(agent.firstPromptTokenCount))
        guard seconds > Self.tolerableSeconds else { return nil }
        return "at \(time == nil ? "under" : "about") \(decimal(1 / secondsPerToken, 0)) tokens/s, "
            + "\(agent.rawValue)'s first prompt takes \(time == nil ? "over" : "about") "
            + "\(durationText(seconds: seconds)) unless it is cached. For more speed, choose a "
            + "smaller or a mixture-of-experts model, or add computers."
    }

    /// How long the server takes for random tokens, which no cache has. Nil after a timeout.
    private func timePrompt(tokenCount: Int, patience: Interval) throws(CommandError) -> Interval? {
        let body = JSONValue.members([
            "model": .string(target.model), "max_tokens": .integer(1),
            "prompt": .array(SystemEntropy.bytes(tokenCount).map { .integer(Int64($0)) }),
        ])
        let start = SystemClock.now()
        var reply: JSONValue?
        try server.open("/v1/completions", body: body.text, patience: patience)
            .readLines { reply = try? JSONValue(parsing: $0) }
        if let message = reply.flatMap(LocalServer.error) { throw CommandError(message) }
        let time = SystemClock.now().since(start)
        if reply != nil { return time }
        guard time > patience / 2 else { throw CommandError("The server closed the connection.") }
        return nil
    }
}
