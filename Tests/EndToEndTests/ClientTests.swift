import JSON
import TestProcesses
import Testing

/// Tests popular client libraries against a gateway on a mesh of real processes.
@Suite(
    .built("bored"),
    .enabled(if: ClientMesh.python != nil, "needs the API clients: make python"))
struct ClientTests {
    @Test func `packages from PyPI side by side get the texts of the command line`() throws {
        let mesh = try ClientMesh()
        let (question, seed, tokenCount) = ("Write a poem.", 7, 40)
        let texts = try [seed, seed + 1].map { seed in
            let settings = ["--temperature", "1", "--max-tokens", "\(tokenCount)"]
            let line = try mesh.prompt(question, settings + ["--seed", "\(seed)"])
            let answer = try JSONValue(parsing: Array(line.utf8))
            return JSONText.quoted(try #require(answer["text"]?.string))
        }
        #expect(texts[0] != texts[1])
        let expected = """
            {"url":"\(mesh.url)","model":"boredling","prompt":"\(question)","temperature":1,\
            "max_tokens":\(tokenCount),"seed":\(seed),"texts":[\(texts.joined(separator: ","))]}
            """
        let packages = ["openai", "anthropic", "ollama"]
        let python = try #require(ClientMesh.python)
        let runs = try mesh.run(
            packages.map { [python, "Tests/Clients/ask_\($0).py", expected] })
        for (package, run) in zip(packages, runs) {
            #expect(run.code == 0, "\(package): \(run.output)")
        }
    }
}
