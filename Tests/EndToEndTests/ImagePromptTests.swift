import Commands
import Glibc
import JSON
import Platform
import Primitives
import Store
import TestModels
import TestProcesses
import Testing

/// Tests images in `bored prompt`, `chat` and `batch`, alone and on a mesh.
@Suite(.serialized, .built("bored"), .reference) struct ImagePromptTests {
    private let mesh: ProcessMesh
    private let question = ["What is this?", "--image", ProcessMesh.picture("wide")]

    init() throws { mesh = try ProcessMesh(named: "images") }

    @Test(arguments: ["smolvlm", "qwen3vl", "mistral3", "gemma3", "gemma4", "glmocr"])
    func `prompts and their greedy tokens are those of transformers`(model: String) throws {
        try mesh.importVisionModel(model)
        let cases = try ReferenceModels.json("vision/\(model)/reference.json")["cases"]?.array ?? []
        let (tall, wide) = (try ProcessMesh.base64("tall"), try ProcessMesh.base64("wide"))
        let file = try mesh.clientFile(
            "two.json",
            #"""
            [{"role":"user","content":[\#(ProcessMesh.imagePart(tall)),{"text":"What is this?"},
            \#(ProcessMesh.imagePart(wide)),{"text":" And this?"}]}]
            """#)
        try #require(cases.count == 2)
        for (expected, arguments) in zip(cases, [question, ["--messages", file]]) {
            let limit = expected["token_limit"]?.integer.map { ["--image-tokens", "\($0)"] } ?? []
            let answer = try mesh.greedy(arguments + limit, model: model)
            #expect(answer["promptIds"] == expected["ids"], "\(answer["error"] ?? .null)")
            #expect(answer["ids"] == expected["greedy_ids"])
        }
    }

    @Test(arguments: ["qwen3vl", "glmocr"])
    func `a template that knows no images gets the tokens around them`(model: String) throws {
        let (source, copy) = (ProcessMesh.visionFolder + model + "/hf/", mesh.clientData + "/bare/")
        try mesh.importVisionModel(model)
        try #require(unsafe mkdir(copy, 0o700) == 0)
        for name in Files.list(source) where name != "chat_template.jinja" {
            try #require(unsafe symlink(source + name, copy + name) == 0)
        }
        _ = try mesh.clientFile(
            "bare/chat_template.jinja",
            "{% for m in messages %}{{ '<|im_start|>' + m.role + '\\n' + m.content + "
                + "'<|im_end|>\\n' }}{% endfor %}{{ '<|im_start|>assistant\\n' }}")
        _ = try mesh.run(["model", "import", copy, "--name", "bare", "--data", mesh.clientData])
        let prompts = try ["bare", model].map { try mesh.greedy(question, model: $0)["promptIds"] }
        #expect(prompts[0] != nil && prompts[0] == prompts[1])
    }

    @Test func `text stays text, and no template loses an image or a text`() throws {
        try mesh.importVisionModel()
        // This template renders only typed parts, and only the user's images.
        let template = """
            <|im_start|>{% for m in messages %}{{ m.role | capitalize }}: {% for p in m.content %}\
            {% if p.type == 'image' and m.role == 'user' %}<image>{% else %}{{ p.text }}{% endif %}\
            {% endfor %}<end_of_utterance>\n{% endfor %}Assistant:
            """
        let (source, copy) = (ProcessMesh.visionFolder + "smolvlm/hf/", mesh.clientData + "/picky/")
        try #require(unsafe mkdir(copy, 0o700) == 0)
        for name in ["config", "tokenizer", "tokenizer_config", "preprocessor_config"] {
            try #require(unsafe symlink(source + name + ".json", copy + name + ".json") == 0)
        }
        for name in ["model.safetensors", "processor_config.json"] {
            try #require(unsafe symlink(source + name, copy + name) == 0)
        }
        _ = try mesh.clientFile("picky/chat_template.jinja", template)
        _ = try mesh.run(["model", "import", copy, "--name", "picky", "--data", mesh.clientData])
        let part = ProcessMesh.imagePart(try ProcessMesh.base64("wide"))
        let file = try mesh.clientFile(
            "tool.json",
            #"""
            [{"role":"user","content":"<image>"},{"role":"tool","content":[\#(part),
            {"text":"\u0301<image>"}]}]
            """#)
        let token = try ReferenceModels.json("vision/smolvlm/reference.json")["image_token_id"]
        func imageTokenCount(_ answer: JSONValue) -> Int? {
            answer["promptIds"]?.array?.count { $0 == token }
        }
        let count = try #require(imageTokenCount(try mesh.greedy(question)))
        for (arguments, count) in [(["--messages", file], count), (["A <image>"], 0)] {
            let (usual, picky) = (
                try mesh.greedy(arguments), try mesh.greedy(arguments, model: "picky")
            )
            #expect(imageTokenCount(usual) == count, "\(usual["error"] ?? .null)")
            #expect(picky["promptIds"] == usual["promptIds"] && picky["ids"] == usual["ids"])
        }
        let refused = try mesh.greedy(question, model: "boredling")["error"]?.string ?? ""
        #expect(refused.contains("does not accept images. Models that do: picky, smolvlm."))
    }

    @Test func `a saved chat resumes with its picture, and a batch sees one too`() throws {
        try mesh.importVisionModel()
        let (picture, saved) = (mesh.clientData + "/it's a.png", mesh.clientData + "/saved.json")
        try #require(unsafe symlink(ProcessMesh.picture("wide"), picture) == 0)
        func chat(_ lines: String...) throws -> [JSONValue] {
            let input = try mesh.clientFile("input", lines.joined(separator: "\n"))
            let command =
                #""$0" chat smolvlm --alone --temperature 0 --max-tokens 6 --data "$1" <"$2""#
            let run = try TestProcess.shell(command, [mesh.program, mesh.clientData, input])
            try #require(run.code == 0, "\(run.output)")
            return try JSONValue(parsing: FileBytes.read(saved)).array ?? []
        }
        let dropped = "'\(picture.replacing("'", with: #"'\''"#))' "
        let first = try chat("/image \(dropped)", "What is this?", "/save \(saved)")
        let text = try #require(try mesh.greedy(question)["text"]?.string)
        #expect(first.count == 2 && first[1]["content"]?.string == text)
        let resumed = try chat("/load \(saved)", "And?", "/save \(saved)")
        #expect(try chat("/image \(picture)", "What is this?", "And?", "/save \(saved)") == resumed)
        let fields = #""model":"smolvlm","temperature":0,"max_tokens":6"#
        let body = #"{\#(fields),"messages":[\#(JSONText.of(first[0]))]}"#
        let line =
            #"{"custom_id":"1","method":"POST","url":"/v1/chat/completions","body":\#(body)}"#
        let (input, output) = (try mesh.clientFile("batch.jsonl", line), mesh.clientData + "/out")
        let run = try mesh.run([
            "batch", input, "--output", output, "--alone", "--data", mesh.clientData,
        ])
        let result = try JSONValue(parsing: FileBytes.read(output))["response"]?["body"]
        let answer = result?["choices"]?.array?.first?["message"]?["content"]?.string
        #expect(
            answer == text, "\(run.output)"
        )
    }

    @Test func `paths are read as terminals insert them`() {
        #expect(
            DroppedPaths.paths(in: #"/a\ b.png "/c d" file://host/e%20%C3%A9.png /f\#u{202F}g"#)
                == ["/a b.png", "/c d", "/e é.png", "/f\u{202F}g"])
    }

    @Test func `a mesh supplies the encoder and gives the same tokens after losing a node`() throws
    {
        try mesh.importVisionModel(into: mesh.data(0))
        let serving = ["--model", "smolvlm", "--layers", "2"]
        try mesh.start(0, serving)
        let first = try mesh.address(0)
        for index in 1..<4 { try mesh.start(index, peer: first, serving) }
        _ = try mesh.health(of: first) { $0.field("atRisk") == "[]" }
        let asked =
            ["prompt", "--model", "smolvlm", "--json", "--stats", "--seed", "1"] + question
            + ["--max-tokens", "300", "--temperature", "1"]
        let alone = try mesh.run(asked + ["--alone", "--data", mesh.data(0)])
        let way = ["--peer", first.description, "--swarm", mesh.swarm, "--wait", "120"]
        let prompt = try mesh.hold(
            asked + way + ["--data", mesh.clientData], afterTokenCount: 1, within: .minutes(5))
        mesh.kill(try mesh.index(of: #require(prompt.chain.last, "\(prompt.process.output)")))
        let together = try prompt.finish()
        #expect(together.field("mended") != "0", "\(together.output)")
        #expect(together.code == 0, "\(together.output)")
        #expect(together.output.contains("fetching the vision encoder of smolvlm"))
        #expect(alone.field("ids") != nil && alone.field("ids") == together.field("ids"))
    }
}
