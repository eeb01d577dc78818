import Store
import Testing

/// Tests reading and editing systemd environment files by the rules of systemd.exec(5).
@Suite struct EnvironmentFileTests {
    private func edited(_ text: String, _ value: String?) -> String {
        var file = EnvironmentFile(Array(text.utf8))
        file["A"] = value
        return String(decoding: file.bytes, as: UTF8.self)
    }

    @Test(arguments: [
        (" A = b c \r\n", "b c"), ("A=1\nA=2", "2"), ("A=1\n#A=2\n ;A=3\nA\n", "1"), ("A=\n", ""),
        (#"A='b\ "c'"#, #"b\ "c"#), (#"A="\"\$\n" 'b'"#, #""$\nb"#), ("A=b\\\nc\\ \n", "bc "),
        ("A=b#'c'", "b#'c'"), ("A=1\nB='\nA=2\n'\n", "1"),
    ])
    func `values are read as systemd reads them`(text: String, value: String) {
        #expect(EnvironmentFile(Array(text.utf8))["A"] == value)
    }

    @Test(arguments: ["[::]:7777", " b ", #"a"b\"#, "$HOME `id` 'c' #d", "Zoë"])
    func `a saved value is read back unchanged`(value: String) {
        #expect(EnvironmentFile(Array(edited("", value).utf8))["A"] == value)
    }

    @Test func `an edit replaces every assignment of its variable and nothing else`() {
        let text = "# Note\n\nA='1\n2'\nAB = 3\r\nA=4\n"
        #expect(edited(text, "b c") == "# Note\n\nA=\"b c\"\nAB = 3\r\n")
        #expect(edited(text, nil) == "# Note\n\nAB = 3\r\n")
    }

    @Test func `a new variable goes below its example, and never into another value`() {
        #expect(edited("#A=0\nB=1\n", "2") == "#A=0\nA=2\nB=1\n")
        #expect(edited("B=1", "2") == "B=1\nA=2\n")
        #expect(edited("B='1\n", "2") == "A=2\nB='1\n")
        #expect(edited("B=1\\\n", "2") == "A=2\nB=1\\\n")
    }
}
