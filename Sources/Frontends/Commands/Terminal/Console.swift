import APIServer
import Downloads
import Glibc
import JSON
import Platform
import Primitives
import TextInput

/// The CLI's output: results go to standard output and everything else to standard error. Writes
/// are queued, so a slow reader does not block the caller.
public enum Console {
    private static let queue = OutputQueue()

    /// Writes text to standard output right away, without adding a newline.
    public static func out(_ text: String) { queue.write(text, to: STDOUT_FILENO) }
    public static func line(_ text: String) { out(text + "\n") }

    /// Writes a line to standard error, word-wrapped on a terminal. Messages quote files and peers,
    /// so their control characters are made visible.
    public static func note(_ text: String) { writeNote(TerminalText.shown(text)) }

    private static func writeNote(_ text: String) {
        let lostCount = queue.takeLostCount()
        if lostCount > 0 { queue.write(lossNote(lostCount, like: text) + "\n", to: STDERR_FILENO) }
        var text = text
        if !text.hasPrefix("{"), let width = Terminal.columnCount(of: STDERR_FILENO) {
            text = TextLines.wrap(text, width: width).joined(separator: "\n")
        }
        queue.write(text + "\n", to: STDERR_FILENO)
    }

    /// Writes a sentence to standard output, word-wrapped on a terminal and as one line to a file
    /// or a pipe.
    static func sentence(_ text: String, indent: Int = 0) {
        let width = Terminal.columnCount() ?? .max
        for part in TextLines.wrap(text, width: width, indent: indent) { line(part) }
    }

    /// Prints the error that ends a CLI command to standard error, prefixed with `bored:`.
    static func fail(_ error: any Error) {
        guard environmentValue(ChildCommand.variable) == nil else {
            return writeNote("{\"error\":\(JSONText.quoted(TerminalText.shown("\(error)")))}")
        }
        writeNote(
            Terminal.styled("bored:", .fault, on: STDERR_FILENO) + TerminalText.shown(" \(error)"))
    }

    /// Waits until everything queued for standard output and standard error has been written.
    static func flush() { queue.flush() }

    /// Whether standard output is a terminal that interprets ANSI escape codes.
    static let isScreen = Terminal.takesCodes()

    /// A notice about dropped log lines, in the same format (text or JSON) as the next line.
    private static func lossNote(_ count: Int, like next: String) -> String {
        let sentence = "\(count) log lines dropped because the log was not being read"
        guard next.hasPrefix("{") else { return "(\(sentence))" }
        var line = JSONLine()
        line.add("event", "lost")
        line.add("text", sentence)
        return line.text
    }

    /// The reason that standard output could not be written, such as a full disk. Nil if there was
    /// no error or if the reader closed the pipe.
    static var failure: String? {
        switch queue.errorCode {
        case 0, EPIPE: nil
        case EBADF: "standard output is closed"
        case let code: SystemError(code: code, call: "write").reason
        }
    }

    /// Opens /dev/null on any closed standard descriptor. Otherwise the next file opened would take
    /// that number and receive the output.
    static func fillClosedDescriptors() {
        for descriptor in STDIN_FILENO...STDERR_FILENO where fcntl(descriptor, F_GETFD) == -1 {
            // The path is a constant, and `open` returns the lowest free descriptor, which is this
            // one.
            _ = unsafe open("/dev/null", O_RDONLY)
        }
    }

    /// Reads all of standard input. Returns nil if it exceeds `limit`.
    static func readBytes(limit: Int) -> [UInt8]? {
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 65_536)
        while bytes.count <= limit {
            // The count is the buffer's size.
            let count = unsafe read(STDIN_FILENO, &buffer, buffer.count)
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { return bytes }
            bytes += buffer[0..<count]
        }
        return nil
    }
}

/// Formats a byte count, such as `1.5 GiB`.
func size(_ byteCount: UInt64) -> String { sizeText(Int(clamping: byteCount)) }

/// Sanitizes text from models and untrusted peers so that it cannot move the cursor, change colors
/// or inject terminal input.
public enum TerminalText {
    public static func shown(_ text: String) -> String { ControlCharacters.escaped(text) }
}
