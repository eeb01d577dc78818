import Glibc

/// Reads chat input from a terminal or a pipe.
final class ChatReader {
    /// Whether both standard input and standard output are terminals.
    let isInteractive: Bool
    private var editor: LineEditor?
    private let history: ChatHistory
    private var lines: TerminalLines
    private var last: String?
    private let signals: SignalPipe

    init(signals: SignalPipe, history: ChatHistory) {
        isInteractive = isatty(STDIN_FILENO) == 1 && isatty(STDOUT_FILENO) == 1
        editor = isInteractive && Console.isScreen ? LineEditor(signals: signals) : nil
        lines = TerminalLines(signals: signals)
        (self.history, self.signals) = (history, signals)
        if let editor { history.lines().forEach(editor.remember) }
    }

    /// Waits for a line of chat input. The input prompt appears only in interactive use, and typed
    /// text is colored to set it apart from responses.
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

    /// Erases the input history of this chat and earlier ones.
    func forget() throws {
        try history.erase()
        guard editor != nil else { return }
        // Only one editor can exist at a time.
        editor = nil
        (editor, last) = (LineEditor(signals: signals), nil)
    }

    /// Adds a typed line to the input history of this chat and later ones.
    func remember(_ text: String) {
        guard let editor, text != last else { return }
        last = text
        editor.remember(text)
        history.add(text)
    }
}
