import Commands
import Glibc
import Platform
import Primitives
import TestProcesses
import Testing

/// Tests `bored chat` as a real process, on a pseudoterminal or in a pipe.
@Suite(.serialized, .built("bored", isQuick: true)) struct ChatProcessTests {
    private let mesh: ProcessMesh
    private let file: String

    init() throws {
        mesh = try ProcessMesh(named: "chat")
        file = mesh.clientData + "/saved.json"
    }

    private func terminal(_ extra: [String] = [], columns: UInt16 = 80) throws -> TerminalProcess {
        let arguments = ["chat", "--alone", "--data", mesh.clientData, "--seed", "7"] + extra
        let terminal = try TerminalProcess(mesh.program, arguments, columns: columns)
        try terminal.wait(for: "> ")
        return terminal
    }

    private func say(_ text: String, to terminal: TerminalProcess) throws {
        terminal.type(text + "\r")
        try terminal.wait(for: "\u{1B}[?2004l")
        try terminal.wait(for: "> ")
    }

    private var saved: String {
        get throws { String(decoding: try FileBytes.read(file), as: UTF8.self) }
    }

    @Test func `a chat keeps its context, and its file goes on with the same words`() throws {
        let chat = try terminal()
        try say("What is a mesh?", to: chat)
        try say("/save \(file)", to: chat)
        try say("And then?", to: chat)
        try say("/save \(file)2", to: chat)
        chat.type("/exit\r")
        #expect(chat.finish() == 0)
        let next = try mesh.run([
            "prompt", "And then?", "--messages", file, "--seed", "7", "--alone", "--data",
            mesh.clientData, "--json",
        ])
        let text = try #require(next.field("text"), "\(next.output)")
        let both = String(decoding: try FileBytes.read(file + "2"), as: UTF8.self)
        #expect(both.hasSuffix("\"content\":\(text)}\n]\n") || both.contains(text), "\(both)")
        #expect(try saved.contains("What is a mesh?"))
        #expect(try !saved.contains("And then?"))
    }

    @Test func `a terminal shows a prompt's thoughts dimmed, and a program gets them as they are`()
        throws
    {
        let template = "{{ messages[0]['content'] }}</think><think>"
        let imported = try mesh.run([
            "model", "import", try TinyModelFile(chatTemplate: template).write(in: mesh),
            "--name", "thinker", "--data", mesh.clientData,
        ])
        #expect(imported.code == 0, "\(imported.output)")
        let asked = [
            "prompt", "Hello", "--alone", "--model", "thinker", "--data", mesh.clientData,
            "--seed", "7", "--max-tokens", "9",
        ]
        let terminal = try TerminalProcess(mesh.program, asked)
        #expect(terminal.finish() == 0)
        #expect(terminal.output.contains("\u{1B}[2m"), "\(terminal.output)")
        let piped = try mesh.run(asked)
        #expect(piped.code == 0 && !piped.output.contains("\u{1B}[2m"), "\(piped.output)")
    }

    @Test func `keys edit wide characters, pasted lines stay together, and others see no history`()
        throws
    {
        let chat = try terminal(["--max-tokens", "1"], columns: 20)
        // Backspace, move to the start of the line, and insert a character.
        try say("ü世界界\u{7F}!\u{1}x", to: chat)
        try say("\u{1B}[200~one\r\n\ttwo\rthree\u{1B}[201~", to: chat)
        // The up arrow recalls the first message.
        try say("\u{1B}[A\u{1B}[A", to: chat)
        try say("/save \(file)", to: chat)
        chat.type("\u{4}")
        #expect(chat.finish() == 0)
        let text = try saved
        #expect(text.split(separator: "\"xü世界!\"").count == 3, "\(text)")
        #expect(text.contains(#""one\n\ttwo\nthree""#))
        var status = stat()
        // The struct outlives the call.
        #expect(unsafe stat(mesh.clientData + "/chat-history", &status) == 0)
        #expect(status.st_mode & 0o777 == 0o600)
        let later = try terminal(["--max-tokens", "1"])
        later.type("\u{1B}[A")
        try later.wait(for: "/save")
        later.type("\u{3}")
        try later.wait(for: "> ")
        later.type("\u{4}")
        #expect(later.finish() == 0)
    }

    @Test func `Ctrl-C stops an answer and keeps its part; at the prompt it says how to leave`()
        throws
    {
        // With the stop tokens suppressed, a response lasts for seconds.
        let endless = (0..<4).flatMap { ["--logit-bias", "\($0)=-1000"] }
        let chat = try terminal(endless)
        chat.type("Tell me a long story.\r")
        try chat.wait(for: "This is the story")
        chat.type("\u{3}")
        try chat.wait(for: "> ")
        try say("/stats", to: chat)
        #expect(chat.output.contains("(stopped, "))
        try say("/save \(file)", to: chat)
        #expect(try saved.contains(#""assistant","content":"This is the story"#))
        chat.type("\u{3}")
        try chat.wait(for: "(press Ctrl-D or type /exit to exit)")
        try chat.wait(for: "> ")
        chat.type("\u{4}")
        #expect(chat.finish() == 0)
    }

    @Test func `a terminal renders Markdown, and a pipe or --raw gets the text`() throws {
        let model = try TinyModelFile(chatTemplate: "{{ messages[0]['content'] }}").write(in: mesh)
        // Token 48 is a hyphen, and three are a horizontal rule.
        let options = [
            "Hi", "--model", model, "--alone", "--data", mesh.clientData, "--max-tokens", "3",
            "--logit-bias", "48=1000",
        ]
        for (words, shown) in [
            (["run"], "───"), (["prompt"], "───"), (["prompt", "--raw"], "---"),
        ] {
            let terminal = try TerminalProcess(mesh.program, words + options)
            #expect(terminal.finish() == 0 && terminal.output.contains(shown), "\(terminal.output)")
            #expect(try mesh.run(words + options).output.contains("---\n"))
        }
    }

    @Test func `a chat is kept privately, can be continued, and is erased by /forget`() throws {
        let folder = mesh.clientData + "/chats"
        let first = try terminal(["--max-tokens", "2"])
        for line in ["About cats", "/clear", "About dogs", "More"] { try say(line, to: first) }
        first.type("\u{4}")
        #expect(first.finish() == 0)
        let modes = Files.list(folder).map { Files.permissions(folder + "/" + $0)?.mode }
        #expect(modes == [0o600, 0o600] && Files.permissions(folder)?.mode == 0o700)

        let unkept = try terminal(["--max-tokens", "2", "--no-history"])
        try say("About secrets", to: unkept)
        #expect(Files.text(mesh.clientData + "/chat-history")?.contains("secrets") == false)
        for extra in [["About birds"], ["--continue", "Thanks"]] {
            let options = ["--alone", "--max-tokens", "2", "--data", mesh.clientData]
            #expect(try mesh.run(["run"] + options + extra).code == 0)
        }
        #expect(Files.list(folder).count == 2)

        let later = try terminal(["--continue"])
        #expect(later.output.contains("continuing \"About dogs\", with 6 messages"))
        for line in ["/chats", "/chats 2", "/save \(file)", "/forget 1"] {
            try say(line, to: later)
        }
        #expect(try saved.hasPrefix("[") && saved.contains("About cats"))
        #expect(Files.list(folder).count == 2)
        try say("/forget", to: later)
        #expect(Files.list(folder) == [] && Files.text(mesh.clientData + "/chat-history") == nil)
        // The up arrow has nothing to recall.
        try say("\u{1B}[A/stats", to: later)
        #expect(later.output.contains("(no response yet)"), "\(later.output)")
    }

    @Test func `only the latest chats are kept`() throws {
        let folder = mesh.clientData + "/chats"
        try Files.makeDirectory(folder)
        for time in 1...Limits.keptChatCount {
            try Files.write(Array("[]".utf8), to: "\(folder)/\(time)-1.json")
        }
        try say("Hello", to: try terminal(["--max-tokens", "1"]))
        let names = Files.list(folder)
        #expect(names.count == Limits.keptChatCount && !names.contains("1-1.json"))
    }

    @Test func `without a real model, a chat suggests one`() throws {
        #expect(try terminal().output.contains("  bored pull "))
        #expect(try !terminal(["boredling"]).output.contains("bored pull"))
    }

    @Test func `a sentence is a prompt, unless a model has that name or it is a path`() throws {
        let data = ["--data", mesh.clientData]
        let options = ["--alone", "--max-tokens", "3", "--seed", "7", "--verbose"] + data
        let model = try TinyModelFile().write(in: mesh)
        #expect(try mesh.run(["model", "import", model, "--name", "My Notes"] + data).code == 0)
        let asked = try mesh.run(["run", "What is a mesh?"] + options)
        #expect(asked.code == 0 && asked.output.contains("A mesh"), "\(asked.output)")
        #expect(asked.output.contains("(computed by this computer)"))
        let named = try TerminalProcess(mesh.program, ["run", "my notes"] + options)
        try named.wait(for: "(model: My Notes)")
        for words in [["my model.gguf"], ["My Nots", "Hello"]] {
            let terminal = try TerminalProcess(mesh.program, ["run"] + words + options)
            #expect(terminal.finish() != 0, "\(terminal.output)")
        }
    }

    @Test func `lines of a pipe are turns, and the answers are all that comes out`() throws {
        let command = """
            printf 'What is a mesh?\\r\\n\\n/system Be kind.\\nAnd then?' \
            | "$0" chat --alone --seed 7 --data "$1" 2>/dev/null
            """
        let run = try TestProcess.shell(command, [mesh.program, mesh.clientData])
        #expect(run.code == 0)
        let output = run.output
        let lines = output.split(separator: "\n", omittingEmptySubsequences: false)
        #expect(lines.count >= 3 && lines.last == "" && !output.contains("\u{1B}"), "\(output)")
        let first = try mesh.run([
            "prompt", "What is a mesh?", "--seed", "7", "--alone", "--data", mesh.clientData,
        ])
        #expect(first.output.contains(lines[0]) && !lines[0].isEmpty)
    }

    @Test func `in a pipe, /stats goes to standard error`() throws {
        let command = """
            printf 'Hi\\n/stats\\n' | "$0" chat --alone --seed 7 --data "$1" 2>&1 >/dev/null
            """
        let run = try TestProcess.shell(command, [mesh.program, mesh.clientData])
        #expect(run.code == 0 && run.output.contains("seed 7"), "\(run.output)")
    }

    @Test func `in a pipe a mistake ends the chat with a message and a code`() throws {
        let command = "printf '/nonsense\\nHi\\n' | \"$0\" chat --alone --data \"$1\""
        let run = try TestProcess.shell(command, [mesh.program, mesh.clientData])
        #expect(
            run.code == 1 && run.output.hasPrefix("bored: Unknown command /nonsense"),
            "\(run.output)")
    }
}
