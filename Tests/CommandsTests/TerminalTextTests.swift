import Commands
import Primitives
import Testing

/// Tests the sanitizing and word-wrapping of terminal output.
struct TerminalTextTests {
    @Test(arguments: [
        ("a\tb\nü 世界 👩‍👩‍👧", "a\tb\nü 世界 👩‍👩‍👧"),
        ("\u{1B}[2J\u{1B}]0;title\u{7}", "^[[2J^[]0;title^G"),
        ("\u{9B}31m", "<9b>31m"),
        ("one\r\ntwo\rthree", "one\ntwothree"),
        ("\u{7F}\u{0}", "^?^@"),
    ])
    func `control characters are shown, and do nothing`(text: String, shown: String) {
        #expect(TerminalText.shown(text) == shown)
    }

    /// Emulates a terminal: letters take one column, Chinese characters take two, and only the
    /// escape codes that `WordLines` writes are supported. No character may reach the last column.
    private func screen(_ output: String, width: Int) -> [String] {
        var lines: [[Character]] = [[]]
        var column = 0
        var rest = output[...]
        while let character = rest.popFirst() {
            if character == "\u{1B}" {
                let count = Int(rest.dropFirst().prefix { $0.isNumber }) ?? 0
                rest = rest.drop { $0 != "D" && $0 != "K" }
                if rest.popFirst() == "D" {
                    column -= count
                } else {
                    lines[lines.count - 1].removeLast(lines[lines.count - 1].count - column)
                }
            } else if character == "\n" {
                lines.append([])
                column = 0
            } else {
                // A marker fills the second column of a wide character.
                let isWide = character.unicodeScalars.allSatisfy { $0.value > 0x2E00 }
                lines[lines.count - 1] += isWide ? [character, "|"] : [character]
                column += isWide ? 2 : 1
                #expect(column < width, "\(output)")
            }
        }
        return lines.map { line in
            String(line.filter { $0 != "|" }.reversed().drop { $0 == " " }.reversed())
        }
    }

    @Test(arguments: [
        ("I am sorry to hear that", 11, ["I am sorry", "to hear", "that"]),
        ("one two\n\nthree", 11, ["one two", "", "three"]),
        // A newline right after a full line does not produce an empty line.
        ("ten letter\nmore", 11, ["ten letter", "more"]),
        ("ten letter more", 11, ["ten letter", "more"]),
        ("an unbelievably long word", 11, ["an", "unbelievab", "ly long", "word"]),
        (
            "\u{5E0} \u{5E9}\u{5DC}\u{5D5}\u{5DD} \u{5E2}\u{5D5}\u{5DC}\u{5DD}", 8,
            [
                "\u{5E0} \u{5E9}\u{5DC}\u{5D5}\u{5DD}", "\u{5E2}\u{5D5}\u{5DC}\u{5DD}",
            ]
        ),
        ("世界你好，再见世界", 10, ["世界你", "好，再见", "世界"]),
    ])
    func `an answer's words stay whole at the edge, however its text is cut`(
        text: String, width: Int, shown: [String]
    ) {
        for partLength in [1, 2, 3, 100] {
            var (lines, output, rest) = (WordLines(), "", text[...])
            while !rest.isEmpty {
                output += lines.add(String(rest.prefix(partLength)), columnCount: width)
                rest = rest.dropFirst(partLength)
            }
            #expect(screen(output, width: width) == shown, "in parts of \(partLength)")
        }
    }
}
