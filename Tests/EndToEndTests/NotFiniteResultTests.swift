import Foundation
import Platform
import Primitives
import TestProcesses
import Testing

/// Tests that embeddings, logits and perplexities with NaN or infinity are errors.
@Suite(.serialized, .built("bored")) struct NotFiniteResultTests {
    private let mesh: ProcessMesh
    init() throws { mesh = try ProcessMesh(named: "finite") }

    /// Imports a model named `tiny` with finite weights that overflow: in the file's first vector
    /// of weights, which is a decoder's output norm, or in its last, which is in the last layer.
    private func importOverflowing(_ model: TinyModelFile, inFirst: Bool) throws {
        let path = try model.write(in: mesh)
        var bytes = model.bytes
        // Only norms and biases are 64 numbers near 1 in a row.
        let starts = stride(from: 0, through: bytes.count - 256, by: 32).filter {
            stride(from: $0 + 3, to: $0 + 256, by: 4).allSatisfy { bytes[$0] == 0x3F }
        }
        let start = try #require(inFirst ? starts.first : starts.last)
        for index in stride(from: start + 3, to: start + 256, by: 4) {
            (bytes[index - 1], bytes[index]) = (0x7F, 0x7F)
        }
        try Data(bytes).write(to: URL(filePath: path))
        let run = try mesh.run(["model", "import", path, "--name", "tiny", "--data", mesh.data(0)])
        try #require(run.code == 0, "\(run.output)")
    }

    private func expectFailure(_ arguments: [String]) throws {
        for format in [[], ["--json"]] {
            let run = try mesh.run(arguments + format + ["--data", mesh.data(0)])
            #expect(run.code == 1 && run.output.hasPrefix("bored: "), "\(arguments) \(run.output)")
            #expect(run.output.contains("NaN or infinity on this computer"), "\(arguments)")
        }
    }

    private func withServer(_ body: (PeerAddress) throws -> Void) throws {
        let (server, address) = try mesh.serve(["--alone", "--data", mesh.data(0)])
        defer { server.stop() }
        try body(address)
    }

    @Test(arguments: [false, true], [false, true])
    func `a decoder that overflows fails every offline command`(usesQ8: Bool, inHead: Bool) throws {
        try importOverflowing(TinyModelFile(layerCount: 1, usesQ8: usesQ8), inFirst: inHead)
        try expectFailure(["model", "logits", "tiny", "--tokens", "1,70,80", "--top", "2"])
        try expectFailure(["model", "perplexity", "tiny", "--text", "Hello"])
        try expectFailure(["model", "generate", "tiny", "--tokens", "1,70,80"])
    }

    @Test(arguments: [false, true])
    func `an encoder that overflows fails the command and every route`(usesQ8: Bool) throws {
        try importOverflowing(
            TinyModelFile(layerCount: 1, usesQ8: usesQ8, isEncoder: true), inFirst: false)
        try expectFailure(["embed", "tiny", "--text", "Hello"])
        try withServer { address in
            for path in ["/v1/embeddings", "/api/embed", "/api/embeddings"] {
                let field = path == "/api/embeddings" ? "prompt" : "input"
                let answer = try HTTPExchange(
                    "POST", path, at: address, body: #"{"model":"tiny","\#(field)":"Hello"}"#)
                #expect(
                    answer.status >= 500 && answer.body.contains("NaN or inf"), "\(answer.body)")
            }
        }
    }

    @Test func `a server with only text models says that it has no embedding model`() throws {
        try withServer { address in
            let answer = try HTTPExchange(
                "POST", "/v1/embeddings", at: address, body: #"{"model":"x","input":"Hello"}"#)
            #expect(answer.status == 404 && answer.body.contains("model_not_found"))
            #expect(answer.body.contains("has no embedding model"), "\(answer.body)")
        }
    }
}
