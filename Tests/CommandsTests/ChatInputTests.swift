import Commands
import Testing

/// Tests the parsing of chat input into messages and slash commands.
struct ChatInputTests {
    @Test(arguments: [
        ("/help", ChatInput.command(.help, argument: "")),
        ("/SYSTEM  Be brief. ", .command(.system, argument: "Be brief.")),
        ("/bye", .command(.exit, argument: "")),
        ("/system one\ntwo", .command(.system, argument: "one\ntwo")),
        ("/hlep me", .unknown("/hlep")),
        ("/etc/hosts is what?", .message("/etc/hosts is what?")),
        ("/dev/null", .message("/dev/null")),
        ("// a comment", .message("// a comment")),
        ("/* another */", .message("/* another */")),
        (" /help", .message(" /help")),
        ("/tmp\nis full", .message("/tmp\nis full")),
        ("1/2", .message("1/2")),
        ("/", .message("/")),
    ])
    func `a slash and letters are a command, and a path is a message`(
        text: String, input: ChatInput
    ) {
        #expect(ChatInput(text) == input)
    }

    @Test(arguments: [
        (["one"], "one"),
        (["\"\"\"one\"\"\""], "one"),
        (["\"\"\"", "one", "", "two", "\"\"\""], "one\n\ntwo"),
        (["\"\"\"one", "two\"\"\""], "one\ntwo"),
        (["/system \"\"\"one", "two\"\"\""], "/system one\ntwo"),
        (["say \"\"\"hi"], "say \"\"\"hi"),
        (["\"\"\"A docstring\"\"\"\ndef f(): pass"], "\"\"\"A docstring\"\"\"\ndef f(): pass"),
    ])
    func `three quotation marks begin and end a message of many lines`(
        lines: [String], text: String
    ) {
        var input = ChatLines()
        for line in lines.dropLast() {
            #expect(input.add(line) == nil)
            #expect(input.isOpen)
        }
        #expect(input.add(lines.last ?? "") == text)
        #expect(!input.isOpen)
    }
}
