import JSON
import Primitives
import TestProcesses
import Testing

/// Tests fill-in-the-middle through `bored serve`, with models whose vocabulary is bytes.
@Suite(.serialized, .built("bored")) final class InfillProcessTests {
    private let mesh: ProcessMesh
    private var server: (process: TestProcess, address: PeerAddress)?
    private var headers: [String] = []

    init() throws { mesh = try ProcessMesh(named: "infill") }
    deinit { server?.process.stop() }

    private static let qwen =
        "<|fim_prefix|> <|fim_suffix|> <|fim_middle|> <|file_sep|> <|repo_name|>"

    /// Serves a model whose tokens from 259 have these names.
    private func serve(_ names: String) throws {
        let tokens = names.split(separator: " ").map(String.init)
        let file = try TinyModelFile(layerCount: 1, addedTokens: tokens).write(in: mesh)
        let data = ["--data", mesh.clientData]
        try #require(try mesh.run(["model", "import", file, "--name", "tiny"] + data).code == 0)
        let (process, address) = try mesh.serve(["--alone"] + data)
        server = (process, address)
    }

    private func post(_ path: String, _ fields: String) throws -> HTTPExchange {
        let body = #"{"model":"tiny","seed":1,"max_tokens":12,"logprobs":0,\#(fields)}"#
        return try HTTPExchange(
            "POST", path, at: #require(server?.address),
            body: path == "/api/generate" ? #"{"model":"tiny",\#(fields)}"# : body, headers: headers
        )
    }

    private func choice(_ fields: String) throws -> JSONValue {
        try #require(try post("/v1/completions", fields).json()["choices"]?.array?.first)
    }

    /// The completion of a prompt in which a digit stands for one of the added tokens.
    private func choice(spelled text: String) throws -> JSONValue {
        let ids = text.utf8.map(Int.init).map { (48...57).contains($0) ? $0 - 48 + 259 : $0 + 3 }
        return try choice(#""prompt":\#([1] + ids)"#)
    }

    /// The layouts are llama.cpp's, and mistral-common's for Codestral and the suffix's start.
    @Test(arguments: [
        qwen, "<fim_prefix> <fim_suffix> <fim_middle> <file_sep>",
        "<｜fim▁begin｜> <｜fim▁hole｜> <｜fim▁end｜> <|EOT|>", "▁<PRE> ▁<SUF> ▁<MID> ▁<EOT>",
        "<|fim_prefix|> <|fim_suffix|> <|fim_middle|> <|file_separator|>",
        "<|code_prefix|> <|code_suffix|> <|code_middle|>", "[PREFIX] [SUFFIX] [MIDDLE]",
    ])
    func `a suffix gets its family's layout, and the tokens stay out of the text`(names: String)
        throws
    {
        try serve(names)
        let tokens = names.split(separator: " ")
        let prefix = "a" + tokens.joined()
        let fields = #""prompt":"\#(prefix)","suffix":"b""#
        let layout = names.hasPrefix("[") ? "1b0▁\(prefix)" : "0▁\(prefix)1b2"
        func first(_ choice: JSONValue) throws -> JSONValue {
            try #require(choice["logprobs"]?["token_logprobs"]?.array?.first)
        }
        #expect(try first(choice(fields)) == first(choice(spelled: layout)))
        let ended = try choice(fields + #","logit_bias":{"\#(258 + tokens.count)":100}"#)
        #expect(ended["text"]?.string == "" && ended["finish_reason"]?.string == "stop")
    }

    @Test func `snippets come first, and go first if the context is full`() throws {
        try serve(Self.qwen)
        let gap = #""input_prefix":"a","prompt":"b","input_suffix":"c""#
        let (new, long) = (#"{"filename":"f","text":"x"}"#, String(repeating: "y", count: 300))
        let layout = "4▁myproject\n3▁f\n▁x3▁filename\n0▁ab1c2"
        for old in ["", #"{"text":"\#(long)"},"#] {
            let reply = try post("/infill", gap + #","input_extra":[\#(old + new)]"#).json()
            #expect(try reply["content"] == choice(spelled: layout)["text"])
            #expect(reply["tokens_evaluated"]?.integer == 1 + layout.utf8.count)
            #expect(reply["truncated"]?.bool == !old.isEmpty)
        }
        let full = try post("/infill", #""input_prefix":"\#(long)","input_suffix":"\#(long)""#)
        #expect(try full.json()["tokens_evaluated"]?.integer == 256 - 12)
        #expect(try post("/v1/completions", #""prompt":"a","suffix":"\#(long)""#).status == 400)
        let ollama =
            #""prompt":"a","suffix":"b","stream":false,"options":{"seed":1,"num_predict":12}"#
        #expect(
            try post("/api/generate", ollama).json()["response"]
                == choice(spelled: "0▁a1b2")["text"])
    }

    @Test func `a completion needs a key, and counts toward its quota`() throws {
        let added = try mesh.run([
            "api-key", "add", "acme", "--requests", "1", "--json", "--data", mesh.clientData,
        ])
        let key = try #require(try JSONValue(parsing: Array(added.output.utf8))["key"]?.string)
        try serve(Self.qwen)
        let warming = #""input_prefix":"","input_suffix":"","n_predict":0"#
        #expect(try post("/infill", warming).status == 401)
        headers = ["Authorization: Bearer \(key)"]
        let reply = try post("/infill", warming).json()
        #expect(reply["content"]?.string == "" && reply["tokens_predicted"]?.integer == 0)
        #expect(try post("/infill", warming).status == 429)
    }

    @Test func `a model without the tokens is refused by name`() throws {
        try serve("<|fim_prefix|>")
        let reply = try post("/infill", #""input_prefix":"a","input_suffix":"b","stream":true"#)
        #expect(reply.status == 400 && reply.body.contains("'tiny' can't use a suffix"))
    }
}
