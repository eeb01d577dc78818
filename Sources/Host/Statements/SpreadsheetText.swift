/// Formats CSV cells (RFC 4180) so that a spreadsheet keeps them as text.
public enum SpreadsheetText {
    private static let months = [
        "january", "february", "march", "april", "may", "june", "july", "august", "september",
        "october", "november", "december",
    ]

    /// Formats a name as a quoted CSV cell. An apostrophe is put before a name that a spreadsheet
    /// might read as a formula, a number, a date or a truth value.
    public static func name(_ text: String) -> String {
        var cell = isSafe(text) ? "\"" : "\"'"
        // A quote that is followed by a combining mark is not equal to the character `"`.
        for scalar in text.unicodeScalars {
            if scalar == "\"" { cell += "\"" }
            cell.unicodeScalars.append(scalar)
        }
        return cell + "\""
    }

    /// Formats a hexadecimal ID as a CSV cell, with an apostrophe before it if it looks like a
    /// number, as `0012` and `12e5` do.
    public static func identifier(_ digits: String) -> String {
        let letters = digits.utf8.filter { $0 > UInt8(ascii: "9") }
        return letters.isEmpty || letters == [UInt8(ascii: "e")] ? "'" + digits : digits
    }

    private static func isSafe(_ text: String) -> Bool {
        guard let first = text.unicodeScalars.first else { return true }
        guard first.properties.isAlphabetic else { return false }
        let letters = text.filter(\.isLetter).lowercased()
        let isDate =
            letters.count >= 3 && text.contains(where: \.isNumber)
            && months.contains { $0.hasPrefix(letters) }
        return !isDate && letters != "true" && letters != "false"
    }
}
