import Glibc
import Primitives
import TextInput

/// Reads lines from standard input without line editing, for pipes, files and dumb terminals.
struct TerminalLines {
    private let signals: SignalPipe
    private let isTyped = isatty(STDIN_FILENO) == 1
    private var reader = TextReader()
    private var bytes: [UInt8] = []
    private var lineCount = 0
    private var isAtEnd = false

    init(signals: SignalPipe) { self.signals = signals }

    /// Waits for the next line of standard input. Invalid UTF-8 throws if it comes from a file or a
    /// pipe, and becomes U+FFFD if it was typed.
    mutating func read() throws(CommandError) -> TypedLine {
        while true {
            if let end = ByteLines.firstEnd(in: bytes) {
                defer { bytes.removeSubrange(...end) }
                return .text(try text(bytes[..<end]))
            }
            if isAtEnd {
                guard !bytes.isEmpty else { return .end }
                defer { bytes = [] }
                return .text(try text(bytes[...]))
            }
            if let stop = try fill() { return stop }
        }
    }

    /// Waits for more bytes on standard input and buffers them. Returns nil, unless a signal such
    /// as Ctrl-C interrupted the wait.
    private mutating func fill() throws(CommandError) -> TypedLine? {
        var wanted = [
            pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0),
            pollfd(fd: signals.output, events: Int16(POLLIN), revents: 0),
        ]
        // The count is the array's size.
        guard unsafe poll(&wanted, 2, -1) > 0 else { return nil }
        if wanted[1].revents != 0, let signal = signals.take() {
            return signal == SIGINT ? .interrupted(wasEmpty: bytes.isEmpty) : .terminated
        }
        guard wanted[0].revents != 0 else { return nil }
        var chunk = [UInt8](repeating: 0, count: 65_536)
        // The count is the array's size.
        let count = unsafe Glibc.read(STDIN_FILENO, &chunk, chunk.count)
        if count < 0, errno == EINTR || errno == EAGAIN { return nil }
        guard count > 0 else {
            isAtEnd = true
            bytes += reader.finish()
            return nil
        }
        bytes += reader.read(Array(chunk[..<count]))
        guard bytes.count <= Limits.pipedLineByteCount else {
            throw CommandError("An input line exceeds 16 MiB.")
        }
        return nil
    }

    private mutating func text(_ line: ArraySlice<UInt8>) throws(CommandError) -> String {
        lineCount += 1
        var line = line
        // Strip the byte order marks and carriage returns that Windows editors add. Concatenated
        // files can have a mark on any line.
        let mark = TextEncoding.utf8.mark
        if line.starts(with: mark) { line = line.dropFirst(mark.count) }
        if line.last == UInt8(ascii: "\r") { line = line.dropLast() }
        if let text = String(validating: line, as: UTF8.self) { return text }
        guard isTyped else {
            throw CommandError(
                "Line \(lineCount) of the input is not valid UTF-8. Save it as UTF-8.")
        }
        return String(decoding: line, as: UTF8.self)
    }
}
