import Glibc
import Platform
import Synchronization

/// Keeps a picture on the terminal's alternate screen. A thread of its own draws it and reads the
/// keyboard, so that both go on while the caller waits for the network. The key q raises SIGINT.
final class FullScreen: Sendable {
    typealias Picture = @Sendable (_ width: Int, _ height: Int) -> [ScreenLine]

    /// What the caller has left for the thread.
    private final class Orders: Sendable {
        let picture = Mutex<Picture?>(nil)
        let isClosed = Atomic(false)
    }

    private let orders = Orders()
    private let thread: PlainThread

    init() throws(SystemError) {
        Console.flush()
        thread = try PlainThread(name: "bored-screen") { [orders] in
            var display = Display()
            display.enter()
            while !orders.isClosed.load(ordering: .acquiring) {
                display.draw(orders.picture.withLock { $0.take() })
                display.awaitKeys()
            }
            display.leave()
        }
    }

    func show(_ picture: @escaping Picture) { orders.picture.withLock { $0 = picture } }

    /// Restores the terminal. Called once.
    func close() {
        orders.isClosed.store(true, ordering: .releasing)
        thread.join()
    }

    /// The size of the terminal on standard output.
    static var size: (width: Int, height: Int) {
        var size = winsize()
        // The struct outlives the call, and stays zero if that fails.
        _ = unsafe ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size)
        return (
            Terminal.columnCount() ?? Terminal.usualColumnCount,
            size.ws_row > 0 ? Int(size.ws_row) : 24
        )
    }
}

/// The terminal's modes and what it shows.
private struct Display {
    private static let frameMilliseconds: Int32 = 100

    private let style = ScreenLine.Style.ofOutput
    /// The controlling terminal, which standard input need not be, and its original modes. Nil for
    /// a process in the background.
    private var keyboard: (descriptor: CInt, modes: termios)?
    private var picture: FullScreen.Picture?
    private var size = (width: 0, height: 0)
    private var lines: [ScreenLine] = []
    /// The text of each row on the terminal. A missing row has to be written.
    private var shown: [Int: String] = [:]
    private var step = 0

    init() {
        var modes = termios()
        // The path is a constant, and the struct outlives the call.
        let descriptor = unsafe open("/dev/tty", O_RDONLY | O_CLOEXEC)
        if tcgetpgrp(descriptor) == getpgrp(), unsafe tcgetattr(descriptor, &modes) == 0 {
            keyboard = (descriptor, modes)
        }
    }

    /// Switches to the alternate screen, and turns off the cursor and line wrapping.
    mutating func enter() {
        if let descriptor = keyboard?.descriptor, var modes = keyboard?.modes {
            // Without ISIG, Ctrl-Z arrives as a key, and the terminal can be restored first.
            modes.c_lflag &= ~tcflag_t(ICANON | ECHO | ISIG)
            // The struct outlives the call.
            unsafe tcsetattr(descriptor, TCSANOW, &modes)
        }
        Console.out("\u{1B}[?1049h\u{1B}[?25l\u{1B}[?7l")
        size = (0, 0)
    }

    func leave() {
        Console.out("\u{1B}[?7h\u{1B}[?25h\u{1B}[?1049l")
        Console.flush()
        guard let descriptor = keyboard?.descriptor, var modes = keyboard?.modes else { return }
        // The struct outlives the call.
        unsafe tcsetattr(descriptor, TCSAFLUSH, &modes)
    }

    /// Overwrites the rows that have changed. Nothing is erased first, so nothing flickers.
    mutating func draw(_ new: FullScreen.Picture?) {
        let isResized = exchange(&size, with: FullScreen.size) != size
        if isResized { shown = [:] }
        if let new { picture = new }
        let isNew = isResized || new != nil
        if isNew { lines = picture?(size.width, size.height) ?? [] }
        step += 1
        var output = ""
        for (row, line) in lines.enumerated() where isNew || line.isAnimated {
            let text = line.text(style, step: step)
            guard shown.updateValue(text, forKey: row) != text else { continue }
            // After a full row, the cursor is on its last character, which must not be erased.
            let isFull = TextWidth.of(text) >= size.width
            output += "\u{1B}[\(row + 1);1H" + text + (isFull ? "" : "\u{1B}[K")
        }
        guard !output.isEmpty else { return }
        Console.out(output)
        Console.flush()
    }

    /// Waits for the next frame, and handles the keys that arrive.
    mutating func awaitKeys() {
        var wanted = pollfd(fd: keyboard?.descriptor ?? -1, events: Int16(POLLIN), revents: 0)
        // The pointer refers to one local struct.
        guard unsafe poll(&wanted, 1, Self.frameMilliseconds) > 0 else { return }
        var keys = [UInt8](repeating: 0, count: 64)
        // The count is the array's size.
        let count = unsafe read(wanted.fd, &keys, keys.count)
        if count == 0 || count < 0 && errno != EINTR { keyboard = nil }
        for key in keys.prefix(max(0, count)) {
            switch Unicode.Scalar(key) {
            case "q", "Q", "\u{03}", "\u{1C}": kill(getpid(), SIGINT)
            case "\u{0C}": size = (0, 0)
            case "\u{1A}":
                leave()
                kill(0, SIGTSTP)
                // Another thread may be the one that takes the signal and stops the process.
                usleep(useconds_t(Self.frameMilliseconds) * 1_000)
                enter()
            default: break
            }
        }
    }
}
