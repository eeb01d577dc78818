import JSON

/// Explains why a record is not valid JSON, with the remedies for common mistakes.
enum SyntaxProblem {
    /// - Parameters:
    ///   - line: The line on which the record starts.
    ///   - column: The number of bytes before the record on that line.
    static func of(_ error: JSONError, in record: [UInt8], line: Int, column: Int) -> RowProblem {
        guard String(validating: record, as: UTF8.self) != nil else { return .notUTF8 }
        guard record.first == UInt8(ascii: "{") || record.first == UInt8(ascii: "[") else {
            return RowProblem(
                "The text \(quoted(String(decoding: record, as: UTF8.self))) is not a JSON object.",
                "Remove it.")
        }
        let before = record.prefix(error.offset)
        let start = before.lastIndex(of: lineFeed).map { $0 + 1 }
        let characters = String(decoding: before[(start ?? 0)...], as: UTF8.self).unicodeScalars
        var place = "column \((start == nil ? column : 0) + characters.count + 1)"
        if start != nil { place = "line \(line + before.count { $0 == lineFeed }), " + place }
        let lastLine = line + record.count { $0 == lineFeed }
        let extent = lastLine == line ? "" : " of lines \(line) to \(lastLine)"
        let (reason, remedy) = diagnosis(error, before: before, rest: record[before.endIndex...])
        return RowProblem("The JSON\(extent) is invalid at \(place): \(reason).", remedy)
    }

    private static func diagnosis(
        _ error: JSONError, before: ArraySlice<UInt8>, rest: ArraySlice<UInt8>
    ) -> (reason: String, remedy: String) {
        func follows(_ texts: String...) -> Bool { texts.contains { rest.starts(with: $0.utf8) } }
        if rest.isEmpty {
            return (
                "it ends too early",
                #"Complete the row, and write line breaks in strings as \n."#
            )
        }
        if follows("'", "True", "False", "None") || follows("one") && before.last == 0x4E {
            return ("it is in Python's notation", "Write the file with json.dumps.")
        }
        if follows("\u{201C}", "\u{201D}", "\u{201E}") {
            return ("it has curly quotes", "Use straight double quotes.")
        }
        if follows("//", "/*", "#") { return ("it has a comment", "Remove the comment.") }
        if follows("]", "}"), before.last(where: { !isSpace($0) }) == UInt8(ascii: ",") {
            return ("it has a trailing comma", "Remove the comma.")
        }
        if error.expected.contains("control character") {
            return (
                "a string has a line break or another control character",
                #"Write line breaks as \n and tabs as \t."#
            )
        }
        if error.expected.contains("surrogate") {
            return ("it has half of a character, such as an emoji", #"Remove the \u escape."#)
        }
        return (
            "expected \(error.expected), found \(error.found)",
            #"Correct it; in a string, a quote is written \" and a backslash \\."#
        )
    }
}
