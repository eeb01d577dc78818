import Downloads
import Glibc
import JSON
import Runtime

/// The terminal: answers on the standard output, everything else on the standard error. Neither
/// waits for whoever reads them.
public enum Console {
    private static let queue = OutputQueue()

    /// Writes text without a line end, and without buffering.
    public static func out(_ text: String) { queue.write(text, to: STDOUT_FILENO) }
    public static func line(_ text: String) { out(text + "\n") }

    /// Writes a line to the standard error. On a terminal it ends between words.
    public static func note(_ text: String) {
        let lostCount = queue.takeLostCount()
        if lostCount > 0 { queue.write(lossNote(lostCount, like: text) + "\n", to: STDERR_FILENO) }
        var text = text
        if !text.hasPrefix("{"), let width = Terminal.columnCount(of: STDERR_FILENO) {
            text = TextLines.wrap(text, width: width).joined(separator: "\n")
        }
        queue.write(text + "\n", to: STDERR_FILENO)
    }

    /// Writes a sentence in lines that end between words. A file or a pipe gets one line.
    static func sentence(_ text: String, indent: Int = 0) {
        let width = Terminal.columnCount() ?? .max
        for part in TextLines.wrap(text, width: width, indent: indent) { line(part) }
    }

    /// Says why the command ends.
    static func fail(_ error: any Error) {
        note(Terminal.styled("bored:", .fault, on: STDERR_FILENO) + " \(error)")
    }

    /// Waits until everything is written.
    static func flush() { queue.flush() }

    /// Whether codes that clear the screen and move its cursor do that, and aren't just characters
    /// in a file, a pipe or a window that knows none.
    static let isScreen = Terminal.takesCodes()

    /// Says that lines of a log are missing, in the form of the line that comes next.
    private static func lossNote(_ count: Int, like next: String) -> String {
        let sentence = "\(count) lines are missing here: nobody read the log"
        guard next.hasPrefix("{") else { return "(\(sentence))" }
        var line = JSONLine()
        line.add("event", "lost")
        line.add("text", sentence)
        return line.text
    }

    /// Why the output could not be written: a full disk, for one. Nil if there was no error, or if
    /// the reader closed its pipe.
    static var failure: String? {
        switch queue.errorCode {
        case 0, EPIPE: nil
        case EBADF: "the standard output is closed"
        case let code: SystemError(code: code, call: "write").reason
        }
    }

    /// Opens /dev/null for standard descriptors that are closed: else the next opened file would
    /// take their number, and get the output.
    static func fillClosedDescriptors() {
        for descriptor in STDIN_FILENO...STDERR_FILENO where fcntl(descriptor, F_GETFD) == -1 {
            // A constant path; the lowest free number is this one.
            _ = unsafe open("/dev/null", O_RDONLY)
        }
    }

    /// The whole standard input; nil if it is larger than `limit`.
    static func readBytes(limit: Int) -> [UInt8]? {
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 65_536)
        while bytes.count <= limit {
            // The buffer's own size is passed.
            let count = unsafe read(STDIN_FILENO, &buffer, buffer.count)
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { return bytes }
            bytes += buffer[0..<count]
        }
        return nil
    }
}

/// Bytes for people: `1.5 GiB`.
func size(_ byteCount: UInt64) -> String { sizeText(Int(clamping: byteCount)) }

/// Text of models and strangers as a terminal may show it: it can't move the cursor, change colours
/// or answer in the person's name.
public enum TerminalText {
    /// Control characters become visible: `^[` for the escape character, as other programs write
    /// it. Line ends and tabs stay. A carriage return, which would let text overwrite its own line,
    /// is left out.
    public static func shown(_ text: String) -> String {
        guard text.unicodeScalars.contains(where: isControl) else { return text }
        var result = String.UnicodeScalarView()
        for scalar in text.unicodeScalars {
            guard isControl(scalar) else {
                result.append(scalar)
                continue
            }
            if scalar == "\r" { continue }
            result.append(contentsOf: name(of: scalar).unicodeScalars)
        }
        return String(result)
    }

    private static func isControl(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0x09, 0x0A: false
        case 0..<0x20, 0x7F..<0xA0: true
        default: false
        }
    }

    private static func name(of scalar: Unicode.Scalar) -> String {
        guard scalar.value < 0x80 else { return "<\(String(scalar.value, radix: 16))>" }
        return "^" + String(Character(Unicode.Scalar(UInt8(scalar.value) ^ 0x40)))
    }
}
