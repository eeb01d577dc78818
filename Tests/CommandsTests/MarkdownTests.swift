import Commands
import Primitives
import Testing

/// Tests the rendering of streamed Markdown.
struct MarkdownTests {
    private func rendered(_ chunks: [String], width: Int = 40) -> String {
        var lines = MarkdownLines()
        return chunks.map { lines.add($0, columnCount: width) }.joined() + lines.finish()
    }

    /// What stays on the screen, without styles. Each character is taken to be one column wide.
    private func screen(_ text: String, width: Int = 40) -> String {
        var rest = rendered([text], width: width).replacing(#/\e\[[0-9;]*m/#, with: "")[...]
        var screen = ""
        while let erasure = rest.firstMatch(of: #/\e\[([0-9]+)D\e\[K/#) {
            screen += rest[..<erasure.range.lowerBound]
            screen.removeLast(Int(erasure.1) ?? 0)
            rest = rest[erasure.range.upperBound...]
        }
        return (screen + rest).replacing(#/ +\n/#, with: "\n")
    }

    @Test(arguments: [
        ("**bold**, *slanted*", "<1>bold<0>, <3>slanted<0>"),
        ("**a *b***", "<1>a<0> <1;3>b<0>"),
        ("_one_ ~~two~~ ``a`*b*``", "<3>one<0> <9>two<0> <36>a`*b*<0>"),
        ("## A `b`", "<1;35>A<0> <1;35;36>b<0>"),
        ("[A](http://a.b/c_(d))", "<4>A<0> <2>(http://a.b/c_(d))<0>"),
        ("> - a\n  2. b", "<2>│<0> • a\n  2. b"),
        ("```c\n# *a*\n```\n*a*", "<2>```c<0>\n<36># *a*<0>\n<2>```<0>\n<3>a<0>"),
        ("````\n```\n*a*", "<2>````<0>\n<36>```<0>\n<36>*a*<0>"),
        (#"\*a\*"#, "*a*"),
    ])
    func `markers become styles`(text: String, shown: String) {
        #expect(rendered([text]).replacing(#/\e\[([0-9;]*)m/#) { "<\($0.1)>" } == shown + "\n")
    }

    @Test(arguments: [
        "2 * 3 * 4 = 2*3*4, 2**8", "snake_case_name, __init__", "f(*args, **kwargs)", "src/*/a/*.c",
        "**never closed", "`open", "a[i](x), [1] and [b](c)", "#include", #"\(x\) C:\new\"#, "-5",
        "~5 to ~6", "| no table |", "1.", "*/*",
    ])
    func `what only looks like Markdown stays as it is`(text: String) {
        #expect(rendered([text]) == text + "\n")
    }

    @Test func `wrapped lines keep their list's indentation and their quote's bar`() {
        #expect(
            screen("10. one **two three** four\n> five six seven eight", width: 16)
                == "10. one two\n    three four\n│ five six\n│ seven eight\n")
    }

    @Test func `a table's cells line up, and wrap in their columns`() {
        let table = "| A | B |\n|---|:-:|\n| `x|y` | one two three four |\n| z |\nEnd"
        #expect(
            screen(table, width: 24)
                == """
                A           B
                ───────────────────────
                x|y         one two
                            three four
                z
                End

                """)
    }

    @Test func `text is shown before its line ends, even after a marker that never closes`() {
        var lines = MarkdownLines()
        #expect(lines.add("- a **b", columnCount: 80) == "• a ")
        #expect(lines.add(String(repeating: " c", count: 200), columnCount: 80).hasPrefix("**b c"))
    }

    @Test func `any text keeps its letters and digits, however it is divided`() {
        let parts = [
            "*", "**", "_", "`", "```", "~~", "\n", "\n", "\n", " ", " ", "# ", "- ", "> ", "1. ",
            "|",
            "\n|a|b|\n|-|-|\n", "[", "](", ".)", "\\", "\t", "word", "é", "7", "---",
        ]
        var random = SeededRandom(seed: 1)
        for _ in 0..<300 {
            let text = (0..<40).map { _ in parts.randomElement(using: &random) ?? "" }.joined()
            #expect(rendered([text]) == rendered(text.map { String($0) }), "\(text)")
            // A wrapped cell changes the order.
            let (kept, given) = (screen(text, width: 30), text)
            func letters(_ text: String) -> [Character] {
                text.filter { $0.isLetter || $0.isNumber }.sorted()
            }
            #expect(letters(kept) == letters(given), "\(text)")
        }
    }
}
