import Primitives
import TestProcesses
import Testing

/// Tests that the commands which read a model's files say when they don't use its chat template.
@Suite(.built("bored")) struct TemplateWarningTests {
    @Test func `an import says that a model has no template`() throws {
        let mesh = try ProcessMesh(named: "no-template")
        let file = try TinyModelFile().write(in: mesh)
        let run = try mesh.run(["model", "import", file, "--data", mesh.clientData])
        #expect(run.code == 0 && run.output.contains("chats use plain text without roles"))
    }

    @Test func `every command that takes a path reports a template that is too long`() throws {
        let mesh = try ProcessMesh(named: "long-template")
        let template = String(repeating: "a", count: Limits.chatTemplateByteCount + 1)
        let file = try TinyModelFile(chatTemplate: template).write(in: mesh)
        for words in [
            ["model", "tokenize", file, "--text", "a b"],
            ["model", "logits", file, "--tokens", "1"],
            ["prompt", "a b", "--alone", "--max-tokens", "1", "--model", file],
        ] {
            let run = try mesh.run(words + ["--data", mesh.clientData])
            let warnings = run.output.ranges(of: "it has 131073 bytes, and the limit is 131072")
            #expect(run.code == 0 && warnings.count == 1, "\(words): \(run.output)")
        }
    }
}
