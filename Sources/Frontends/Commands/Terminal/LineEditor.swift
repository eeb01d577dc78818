import CEdit
import Primitives
import TextInput

/// The result of reading a line of the user's input: text, an interruption or the end of input.
enum TypedLine: Hashable {
    /// A line of text that the user entered, without its final newline. It may contain other
    /// newlines.
    case text(String)
    /// The user pressed Ctrl-C while typing a line. The value says whether the line was empty at
    /// the time.
    case interrupted(wasEmpty: Bool)
    /// The user pressed Ctrl-D, or standard input has ended.
    case end
    case terminated
}

/// A libedit wrapper that reads terminal lines with key bindings, history and wide characters.
@safe
final class LineEditor {
    // Freed in deinit, and used only by the thread that created it.
    private let editor: OpaquePointer

    /// Creates the terminal's line editor; nil if libedit or a UTF-8 locale is missing. Only one
    /// editor can exist at a time.
    init?(signals: SignalPipe) {
        let editor = unsafe bored_editor_open(
            signals.output, CInt(Limits.typedCharacterCount), CInt(Limits.historyLineCount))
        guard let editor = unsafe editor else { return nil }
        unsafe self.editor = editor
    }

    deinit { unsafe bored_editor_close(editor) }

    /// Shows an input prompt on the terminal and waits for the user to enter a line.
    func read(_ prompt: String) -> TypedLine {
        var (count, outcome): (CInt, CInt) = (0, 0)
        var prompt = WideText.characters(of: prompt)
        // The prompt outlives the call, and the text is copied before the next one.
        let characters: [wchar_t] = unsafe prompt.withUnsafeMutableBufferPointer { prompt in
            let text = unsafe bored_editor_line(editor, prompt.baseAddress, &count, &outcome)
            return unsafe Array(
                UnsafeBufferPointer(start: text, count: text == nil ? 0 : Int(count)))
        }
        switch Int(outcome) {
        case bored_line_whole: return .text(WideText.text(of: characters.dropLast()))
        case bored_line_interrupted: return .interrupted(wasEmpty: characters.count <= 1)
        case bored_line_terminated: return .terminated
        default: return .end
        }
    }

    /// Adds a line to the terminal line editor's input history.
    func remember(_ line: String) {
        // The array outlives the call, which copies it.
        unsafe bored_editor_remember(editor, WideText.characters(of: line))
    }
}
