/// Makes untrusted text safe to show in a terminal or a message.
public enum ControlCharacters {
    /// Makes control characters visible in caret notation, such as `^[` for escape. Keeps newlines
    /// and tabs. Drops carriage returns, which would let text overwrite its own line.
    public static func escaped(_ text: String) -> String {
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

    /// Joins cells by tabs. Tabs and line breaks in them become spaces, and an apostrophe goes
    /// before what a spreadsheet would run. A list item or a negative number stays as it is.
    public static func tabSeparated(_ cells: [String]) -> String {
        cells.map { cell in
            let bytes = escaped(cell).utf8.map { $0 == 0x09 || $0 == 0x0A ? 0x20 : $0 }
            let word = bytes.drop { $0 == 0x20 }.prefix { $0 != 0x20 }
            let isFormula =
                word.first == UInt8(ascii: "=")
                || "+-@".utf8.contains(word.first ?? 0) && word.contains(where: "(|".utf8.contains)
            return (isFormula ? "'" : "") + String(decoding: bytes, as: UTF8.self)
        }.joined(separator: "\t")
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
