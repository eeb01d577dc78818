import CQRCode

/// A QR code that can be drawn in a terminal or by the web UI.
struct QRCode {
    private let width: Int
    private let modules: [Bool]

    /// Encodes text as a QR code; nil if the text is too long or libqrencode is not installed.
    init?(_ text: String) {
        let limit = Int(bored_qr_code_width_limit)
        var modules = [UInt8](repeating: 0, count: limit * limit)
        // The buffer fits the largest code.
        width = Int(unsafe bored_qr_code(text, &modules))
        guard width > 0 else { return nil }
        self.modules = modules.prefix(width * width).map { $0 != 0 }
    }

    /// The rows without a border, with `1` for a dark module and `0` for a light one.
    var rows: [String] {
        (0..<width).map { row in
            String(modules[row * width..<(row + 1) * width].map { $0 ? "1" : "0" })
        }
    }

    /// The width of the blank border (quiet zone) that scanners require around a QR code, in
    /// modules (ISO/IEC 18004).
    private static let margin = 4

    /// The width of the drawn QR code in terminal columns, including its border.
    var columnCount: Int { width + 2 * Self.margin }

    /// The QR code as lines of terminal text, each with two rows of the code, in black on white
    /// whatever the color scheme.
    var lines: [String] {
        func isDark(_ row: Int, _ column: Int) -> Bool {
            (0..<width).contains(row) && (0..<width).contains(column)
                && modules[row * width + column]
        }
        let places = -Self.margin..<width + Self.margin
        return stride(from: places.lowerBound, to: places.upperBound, by: 2).map { row in
            let blocks = places.map { column in
                switch (isDark(row, column), isDark(row + 1, column)) {
                case (true, true): "\u{2588}"
                case (true, false): "\u{2580}"
                case (false, true): "\u{2584}"
                case (false, false): " "
                }
            }
            return "\u{1B}[38;5;16;48;5;231m" + blocks.joined() + "\u{1B}[0m"
        }
    }
}
