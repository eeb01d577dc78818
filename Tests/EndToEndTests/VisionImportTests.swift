import JSON
import Platform
import Primitives
import TestModels
import TestProcesses
import TestServer
import Testing

/// Tests importing, downloading, listing and removing models that have a vision encoder.
@Suite(.serialized, .built("bored"), .reference) struct VisionImportTests {
    private static let models = ReferenceModels.folder + "/vision"
    private let mesh: ProcessMesh
    private var folder: String { mesh.data(7) }

    init() throws { mesh = try ProcessMesh(named: "seeing") }

    /// Runs a script in a scratch directory, with `$V` set to the reference models' directory.
    @discardableResult
    private func shell(_ script: String) throws -> TestProcess.Outcome {
        let start = "V='\(Self.models)'; mkdir -p \(folder); cd \(folder); "
        return try TestProcess.shell(start + script)
    }

    private func bored(_ words: String, store: Int = 1, hub: String = "") throws
        -> TestProcess.Outcome
    {
        try shell(
            "env -i HF_ENDPOINT=\(hub) HOME=\(mesh.data(8)) BORED_NO_LOCAL_DISCOVERY=1 "
                + "\(mesh.program) \(words) --data \(mesh.data(store))")
    }

    /// Serves the files of the scratch directory's `tiny` as a repository.
    private func hub() throws -> TestServer {
        var (entries, files): ([String], [Substring: [UInt8]]) = ([], [:])
        for line in try shell("cd tiny; sha256sum *").output.split(separator: "\n") {
            let (hash, name) = (line.prefix(64), line.dropFirst(66))
            let bytes = try FileBytes.read("\(folder)/tiny/\(name)", limit: 1 << 24)
            files[name] = bytes
            entries.append(
                #"{"rfilename":"\#(name)","lfs":{"sha256":"\#(hash)","size":\#(bytes.count)}}"#)
        }
        let listing = #"{"id":"owner/tiny","siblings":[\#(entries.joined(separator: ","))]}"#
        return try TestServer { [files] request in
            if request.path.contains("/api/") { return TestServer.Reply(listing) }
            return .file(files[request.path.split(separator: "/").last ?? ""] ?? [], for: request)
        }
    }

    @Test func `a stored text model gains an encoder, and keeps its digest and its layers`() throws
    {
        let source = "model import $V/qwen3vl/hf --name eye --json"
        let text = try bored(source + " --text-only")
        let seeing = try bored(source)
        #expect(text.field("acceptsImages") == "false", "\(text.output)")
        #expect(seeing.field("acceptsImages") == "true", "\(seeing.output)")
        #expect(try bored(source, store: 2).field("digest") == seeing.field("digest"))
        let counts = try [1, 2].map { try shell("ls \(mesh.data($0))/models/pieces").output }
        #expect(counts[0] == counts[1])
        let digest = try #require(text.field("digest")).dropFirst().prefix(8)
        let logits = try ["eye", digest].map { try bored("model logits \($0) --tokens 5,6") }
        #expect(logits[0].code == 0 && logits[0].output == logits[1].output)
        #expect(try bored("model list --json").field("supersededBy") == seeing.field("digest"))

        let (server, address) = try mesh.serve(["--alone", "--data", mesh.data(1)])
        defer { server.stop() }
        let listed = try HTTPExchange("GET", "/v1/models/eye", at: address).json()
        #expect(listed["capabilities"]?["image_input"]?["supported"] == .bool(true))
        let tags = try HTTPExchange("GET", "/api/tags", at: address).json()["models"]?.array
        #expect(
            tags?.map { $0["capabilities"]?.array?.contains(.string("vision")) } == [true, false])
        let page = try HTTPExchange("GET", "/mesh", at: address).json()
        #expect(page["visionModels"] == .array([.string("eye")]))

        #expect(try bored(source + " --compatible").field("digest") == text.field("digest"))
        #expect(try bored("model info eye --json").field("acceptsImages") == "false")
        #expect(try bored("model remove eye").output.split(separator: "removed eye").count == 2)
    }

    @Test func `the best mmproj file that belongs to a model is taken`() throws {
        try shell("cp $V/qwen3vl/gguf/model.gguf .; cp $V/gemma3/gguf/mmproj* mmproj-F16.gguf")
        let unfit = try bored("model import model.gguf")
        #expect(unfit.code == 0 && unfit.output.contains("accepts only text"), "\(unfit.output)")
        #expect(try bored("model import model.gguf --mmproj mmproj-F16.gguf").code == 1)
        #expect(try bored("model import mmproj-F16.gguf").output.contains("--mmproj"))
        try shell(
            "for t in BF16 Q8_0; do cp $V/qwen3vl/projectors/$t.gguf mmproj-$t.gguf; done; "
                + "head -c 9999 $V/qwen3vl/gguf/mmproj* > mmproj-F16.gguf")
        let best = try bored("model import model.gguf")
        #expect(best.output.contains("included from mmproj-BF16.gguf"), "\(best.output)")
        // The first occurrence of the name is the value of `general.name`.
        try shell("rm mmproj*; sed '0,/Hf/s//Xy/' $V/qwen3vl/gguf/mmproj* > mmproj-F16.gguf")
        let other = try bored("model import model.gguf", store: 2)
        #expect(other.output.contains("seems to be for another model"), "\(other.output)")
        let named = try bored("model import model.gguf --mmproj mmproj-F16.gguf --json", store: 2)
        #expect(named.field("acceptsImages") == "true")
    }

    @Test func `a directory with an unsupported encoder is imported as text`() throws {
        try shell(
            "cp -r $V/smolvlm/hf tiny; sed -i s/layer_norm2.bias/layer_norm9.bias/ tiny/*.saf*")
        let run = try bored("model import tiny --json")
        #expect(run.output.contains("accepts only text"), "\(run.output)")
        let whole = try bored("model import $V/smolvlm/hf --name tiny --text-only --json", store: 2)
        #expect(run.code == 0 && run.field("digest") == whole.field("digest"))
    }

    /// Qwen3-VL is large enough to be streamed, and SmolVLM is downloaded as whole files.
    @Test(arguments: ["qwen3vl/gguf", "qwen3vl/hf", "smolvlm/gguf"])
    func `a download brings the encoder along`(model: String) throws {
        try shell("cp -r $V/\(model) tiny")
        let (server, get) = (try hub(), "model get owner/tiny --name eye --json")
        #expect(try bored(get + " --text-only", hub: server.address).code == 0)
        #expect(!server.requests.contains { $0.path.contains("mmproj") })
        let run = try bored(get, hub: server.address)
        #expect(run.field("acceptsImages") == "true", "\(run.output)")
        let imported = try bored("model import tiny --name eye --json", store: 2)
        #expect(run.field("digest") == imported.field("digest"))
        #expect(try shell("test -e \(mesh.data(1))/downloads").code == 1)
    }
}
