import Glibc
import TestProcesses
import Testing

/// Tests variations in how users spell model names and encode files.
@Suite(.serialized, .built("bored")) struct NamedModelTests {
    private let mesh: ProcessMesh
    private var store: [String] { ["--data", mesh.clientData] }

    init() throws { mesh = try ProcessMesh(named: "names") }

    private func ask(_ name: String) throws -> TestProcess.Outcome {
        try mesh.prompt("Hello", ["--model", name, "--seed", "1"])
    }

    @Test func `a model answers to its name whatever the letter case and the blanks around it`()
        throws
    {
        let file = try TinyModelFile().write(in: mesh)
        let imported = try mesh.run(["model", "import", file, "--name", "My Model"] + store)
        try #require(imported.code == 0, "\(imported.output)")
        let exact = try ask("My Model")
        for name in ["my model", " MY MODEL ", "My Model:latest"] {
            let run = try ask(name)
            #expect(run.code == 0 && run.field("model") == "\"My Model\"", "\(run.output)")
            #expect(run.field("ids") == exact.field("ids"))
        }
        #expect(try ask("Boredling ").field("model") == "\"boredling\"")
        // If two names differ only in case, the exact match wins.
        _ = try TinyModelFile(usesQ8: true).write(in: mesh)
        #expect(try mesh.run(["model", "import", file, "--name", "my model"] + store).code == 0)
        for name in ["My Model", "my model"] {
            #expect(try ask(name).field("model") == "\"\(name)\"")
        }
        #expect(try mesh.run(["model", "remove", "my model"] + store).code == 0)
        #expect(try mesh.run(["model", "remove", "MY MODEL"] + store).code == 0)
    }

    @Test func `a chat names the models that there are, and stays with its own`() throws {
        let chat = try TerminalProcess(mesh.program, ["chat", "--alone"] + store)
        try chat.wait(for: "> ")
        chat.type("/model nosuch\r")
        try chat.wait(for: "'nosuch' was not found locally or on the mesh. Available: boredling.")
        chat.type("/model BOREDLING\r")
        try chat.wait(for: "(model: boredling)")
        // Ctrl-D has no effect until the prompt is shown.
        try chat.wait(for: "> ")
        chat.type("\u{4}")
        #expect(chat.finish() == 0)
    }

    @Test func `a chat is read from UTF-16, and another encoding is named with its line`() throws {
        let path = mesh.clientData + ".json"
        func answer(_ bytes: [UInt8]) throws -> TestProcess.Outcome {
            let file = unsafe fopen(path, "w")
            // The count is the array's size.
            unsafe fwrite(bytes, 1, bytes.count, file)
            unsafe fclose(file)
            return try mesh.run(
                ["prompt", "--messages", path, "--alone", "--seed", "1", "--json"] + store)
        }
        let text = "[\r\n{\"role\": \"user\", \"content\": \"Grüße!\"}]\r\n"
        let plain = try answer(Array(text.utf8))
        let wide = try answer(
            ([0xFEFF] + Array(text.utf16)).flatMap {
                [UInt8(truncatingIfNeeded: $0), UInt8(truncatingIfNeeded: $0 >> 8)]
            })
        #expect(plain.code == 0 && plain.field("ids") == wide.field("ids"), "\(wide.output)")
        let old = try answer(text.utf16.map { UInt8($0) })
        #expect(
            old.code == 1 && old.output.contains("is not valid UTF-8 (line 2). Save it as UTF-8"))
    }
}
