import Chats
import Generating
import Identity
import Platform
import Primitives
import Wire

/// Collects and displays one streaming response in a chat.
struct ChatAnswer {
    private var thoughts: ReasoningParser?
    private var spoken = ResponseDisplay()
    private(set) var beginning: AnswerBeginning?
    private(set) var end: AnswerEnd?
    /// The stages that computed the response last, if its request is traced.
    private var chain: [ChainStatus.Stage] = []
    private let start = SystemClock.now()
    private var showsWaiting = false
    private var bar = ProgressBar()
    private var showsBar = false

    /// The text of a chat response so far, excluding the model's reasoning.
    var text: String { spoken.text }

    /// How many milliseconds a chat waits for a response's first text before it shows a waiting
    /// indicator, or -1 for no timeout.
    var timeoutMilliseconds: Int32 {
        Console.isScreen && spoken.last.isEmpty && !showsWaiting && !showsBar ? 1_000 : -1
    }

    /// Shows a waiting indicator in the chat if a response has produced no text after one second.
    mutating func showWaiting() {
        guard timeoutMilliseconds > 0, SystemClock.now().since(start) >= .seconds(1) else { return }
        showsWaiting = true
        Console.out(beginning == nil ? "(waiting ...)" : "(processing the prompt ...)")
    }

    mutating func hideWaiting() {
        bar.clear()
        if showsWaiting { Console.out("\r\u{1B}[K") }
        showsWaiting = false
    }

    mutating func add(_ event: AnswerUpdate<RequestError>) throws(CommandError) {
        switch event {
        case .began(_, let beginning):
            self.beginning = beginning
            thoughts = ReasoningParser(
                chatTemplate: beginning.model.chatTemplate, promptEnd: beginning.promptEnd)
            spoken.expectMarkdown()
        case .text(_, let part, _): show(thoughts?.read(part) ?? [.text(part)])
        case .ended(_, let end):
            show(thoughts?.finish() ?? [])
            self.end = end
        case .failed(let error):
            close()
            let advice = error.isPromptTooLong ? " In a chat, /clear starts over." : ""
            throw CommandError(error.description + advice)
        case .notice(let text), .chain(.waiting(_, let text)):
            hideWaiting()
            Console.note(
                "\(spoken.last.isEmpty || spoken.last.hasSuffix("\n") ? "" : "\n")(\(text))")
        case .encoding(let progress):
            if showsWaiting { hideWaiting() }
            bar.show(progress)
            showsBar = progress.share < 1
        case .reading(let progress):
            if showsWaiting { hideWaiting() }
            bar.show(progress)
            showsBar = true
        case .chain(.opened(let stages)), .chain(.repaired(let stages)): chain = stages
        case .prompt, .repaired, .chain(.held): break
        }
    }

    private mutating func show(_ parts: [ReasoningParser.Part]) {
        if !parts.isEmpty { hideWaiting() }
        spoken.show(parts)
    }

    /// Ends a chat response on the terminal with a newline, and notes if the token limit truncated
    /// it.
    mutating func close() {
        hideWaiting()
        spoken.finish()
        let last = spoken.last
        if !last.hasSuffix("\n"), !last.isEmpty || end != nil { Console.out("\n") }
        guard let end, end.reason == .length else { return }
        Console.note("(response truncated after \(counted(end.tokenCount, "token")))")
    }

    /// Names the computers that computed the response, with their layers as far as they are known.
    ///
    /// - Parameter own: This process's node ID.
    func computers(own: NodeID?) -> String? {
        let stages = chain.map { stage in
            "\(stage.node == own ? "this computer" : stage.label): layers "
                + stage.layers.inclusiveText
        }
        let names = stages.isEmpty ? end?.computers ?? [] : stages
        return names.isEmpty ? nil : "computed by " + names.joined(separator: ", ")
    }

    /// A chat response's speed, length and seed, as far as they are known, as one line of text.
    var stats: String {
        var words: [String] = []
        if let end {
            let seconds = Double(end.decodeMicroseconds) / 1_000_000
            let speed = seconds > 0 ? Double(max(0, end.tokenCount - 1)) / seconds : 0
            words = [
                "\(end.tokenCount) tokens", "\(decimal(speed, 1)) tokens/s",
                "first token in \(decimal(Double(end.firstTokenMicroseconds) / 1_000, 1)) ms",
            ]
            words += end.drafts?.words(tokenCount: end.tokenCount) ?? []
        } else {
            words = ["stopped"]
        }
        guard let beginning else { return words.joined(separator: ", ") }
        let used = beginning.promptTokenCount + (end?.tokenCount ?? 0)
        let limit = beginning.model.contextLength
        if limit > 0 { words.append("context \(used) of \(limit)") }
        words += ["seed \(beginning.seed)", beginning.model.name]
        return words.joined(separator: ", ")
    }
}
