import Glibc
import Runtime

/// Where the messages of a chat come from: a person at a terminal, or a pipe.
final class ChatReader {
    /// Whether a person types and reads.
    let isInteractive: Bool
    private let editor: LineEditor?
    private let history: ChatHistory
    private var lines: TerminalLines
    private var last: String?

    init(signals: SignalPipe, history: ChatHistory) {
        isInteractive = isatty(STDIN_FILENO) == 1 && isatty(STDOUT_FILENO) == 1
        editor = isInteractive && Console.isScreen ? LineEditor(signals: signals) : nil
        lines = TerminalLines(signals: signals)
        self.history = history
        if let editor { history.lines().forEach(editor.remember) }
    }

    /// Waits for a line. Only a person sees the prompt, and what is typed has a colour of its own
    /// beside the answers.
    func read(_ prompt: String) throws -> TypedLine {
        guard let editor else {
            Console.flush()
            if isInteractive { Console.out(prompt) }
            return try lines.read()
        }
        let (begin, end) = Terminal.codes(.question)
        Console.out(begin)
        Console.flush()
        defer { Console.out(end) }
        return editor.read(prompt)
    }

    /// Keeps what was typed for the arrow keys, also those of later chats.
    func remember(_ text: String) {
        guard let editor, text != last else { return }
        last = text
        editor.remember(text)
        history.add(text)
    }
}
