import JSON
import Platform
import Primitives
import TestProcesses
import Testing

/// Tests compressed requests, embedding dimensions and the first metrics of a running API server.
@Suite(.serialized, .built("bored")) struct APIEdgeTests {
    private let mesh: ProcessMesh
    init() throws { mesh = try ProcessMesh(named: "edges") }

    /// Runs an API server that has the built-in model, and an embedding model named `vectors`.
    private func withServer(_ body: (PeerAddress) throws -> Void) throws {
        let path = try TinyModelFile(layerCount: 1, isEncoder: true).write(in: mesh)
        let run = try mesh.run([
            "model", "import", path, "--name", "vectors", "--data", mesh.data(0),
        ])
        try #require(run.code == 0, "\(run.output)")
        let (server, address) = try mesh.serve(["--alone", "--data", mesh.data(0)])
        defer { server.stop() }
        try body(address)
    }

    private static let question = #"""
        {"model":"boredling","max_tokens":2,"max_output_tokens":2,"options":{"num_predict":2},
         "messages":[{"role":"user","content":"Hi"}],"input":"Hi"}
        """#

    /// A Zstandard frame (RFC 8878) that holds `text` in a raw block, after enough run-length
    /// blocks of spaces to make `byteCount` bytes in all.
    private func zstd(_ text: String, byteCount: Int) -> [UInt8] {
        func header(size: Int, flags: Int) -> [UInt8] {
            [0, 8, 16].map { UInt8(truncatingIfNeeded: (size << 3 | flags) >> $0) }
        }
        let (spaceCount, blockSize) = (byteCount - text.utf8.count, 128 * 1_024)
        let spaces = stride(from: 0, to: spaceCount, by: blockSize).flatMap { offset -> [UInt8] in
            header(size: min(blockSize, spaceCount - offset), flags: 2) + [0x20]
        }
        let start: [UInt8] = [0x28, 0xB5, 0x2F, 0xFD, 0, 0x38]
        return start + spaces + header(size: text.utf8.count, flags: 1) + Array(text.utf8)
    }

    @Test func `every API takes a compressed body, and says why if it can't`() throws {
        try withServer { address in
            for path in ["/v1/chat/completions", "/v1/responses", "/v1/messages", "/api/chat"] {
                func post(_ coding: String, byteCount: Int) throws -> HTTPExchange {
                    try HTTPExchange(
                        "POST", path, at: address, bytes: zstd(Self.question, byteCount: byteCount),
                        headers: ["Content-Encoding: \(coding)"])
                }
                for byteCount in [200, 200_000] {
                    #expect(try post("zstd", byteCount: byteCount).status == 200, "\(path)")
                }
                let large = try post("zstd", byteCount: 16 * 1_024 * 1_024 + 1)
                #expect(large.status == 413 && large.body.contains("decompressed"), "\(path)")
                let wrong = try post("gzip", byteCount: 200)
                #expect(wrong.status == 400 && wrong.body.contains("not valid gzip"), "\(path)")
                let unknown = try post("br", byteCount: 200)
                #expect(try unknown.status == 415 && unknown.json()["error"] != nil, "\(path)")
                #expect(unknown.head.contains("\r\nAccept-Encoding: gzip, deflate, zstd"))
            }
        }
    }

    @Test func `an embedding can be shortened but not lengthened`() throws {
        try withServer { address in
            for path in ["/v1/embeddings", "/api/embed"] {
                func ask(_ count: Int) throws -> HTTPExchange {
                    let body = #"{"model":"vectors","input":"Hi","dimensions":\#(count)}"#
                    return try HTTPExchange("POST", path, at: address, body: body)
                }
                #expect(try ask(8).status == 200 && ask(64).status == 200, "\(path)")
                let longer = try ask(65)
                #expect(longer.status == 400 && longer.body.contains("only 64"), "\(longer.body)")
            }
        }
    }

    @Test func `a model's request metrics exist at zero before its first request`() throws {
        try withServer { address in
            // The gauges about layers describe the mesh, and appear once a node holds some.
            func samples() throws -> [[Substring]] {
                try HTTPExchange("GET", "/metrics", at: address).body.split(separator: "\n")
                    .filter { $0.contains("model_name=") && !$0.hasPrefix("bored_layer") }
                    .map { $0.split(separator: " ") }
            }
            let before = try samples()
            #expect(before.allSatisfy { $0[0].contains("\"boredling\"") && $0[1] == "0" })
            let answer = try HTTPExchange("POST", "/v1/messages", at: address, body: Self.question)
            #expect(answer.status == 200)
            let after = try samples()
            #expect(after.map { $0[0] } == before.map { $0[0] } && after != before)
        }
    }
}
