import Primitives
public import TextGeneration

/// Formats link rates, packet loss and advice about slow links.
public enum LinkText {
    /// Formats a link's rate in bytes per second as text such as `9.6 Mbit/s`.
    public static func rate(_ bytesPerSecond: Int) -> String {
        let megabits = Double(bytesPerSecond) / 125_000
        return "\(decimal(megabits, megabits < 10 ? 1 : 0)) Mbit/s"
    }

    /// Formats a packet loss rate in parts per million as text such as `0.5 %`.
    public static func loss(perMillion: Int) -> String {
        "\(decimal(Double(perMillion) / 10_000, 1)) %"
    }

    /// Suggests a smaller `--activations` format if uploading a prompt's activations took most of a
    /// long wait for the first token.
    public static func uploadAdvice(for answer: Answer) -> String? {
        let waited = Interval.microseconds(Int(answer.stats.firstTokenMicroseconds))
        guard waited >= AnswerSettings.slowPromptTime, answer.stats.uploadTime * 2 > waited else {
            return nil
        }
        let remedy: String
        switch answer.precision.activations {
        case .f32: remedy = "--activations bf16 sends half as much, and --activations q8 a quarter"
        case .bf16: remedy = "--activations q8 sends half as much"
        case .q8: return nil
        }
        return "the prompt spent most of its \(decimal(waited.seconds, 1)) s uploading "
            + "activations between nodes; \(remedy), with slightly different output"
    }
}
