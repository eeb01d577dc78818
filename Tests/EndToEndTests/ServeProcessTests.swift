import Checkpoints
import Glibc
import JSON
import Platform
import Primitives
import Store
import TestFigures
import TestProcesses
import Testing
import Tokenizers

/// Tests `bored serve` on a mesh of real processes.
@Suite(.serialized, .built("bored", isQuick: true)) struct ServeProcessTests {
    @Test(.slow) func `twenty streams go on unchanged when a stage is killed`() throws {
        let mesh = try ServedMesh(nodeCount: 4, layerCount: 3)
        let asked = (0..<20).map { number in mesh.ask(seed: number % 4, tokenCount: 300) }
        try asked.read { $0.allSatisfy { !$0.text.isEmpty } }
        mesh.kill(try #require(mesh.workingNodes.first))
        try asked.read { $0.allSatisfy(\.hasEnded) }
        let expected = try (0..<4).map { try mesh.expectedText(seed: $0, tokenCount: 300) }
        for (number, client) in asked.enumerated() {
            #expect(client.text == expected[number % 4])
            #expect(client.finishReason == "length")
        }
    }

    @Test(.slow) func `of 200 requests at once each gets its text or is told to come back`() throws
    {
        let mesh = try ServedMesh(nodeCount: 2, layerCount: 6)
        let expected = try (0..<4).map { try mesh.expectedText(seed: $0, tokenCount: 12) }
        let asked = (0..<200).map { number in mesh.ask(seed: number % 4, tokenCount: 12) }
        try asked.read { $0.allSatisfy(\.hasEnded) }
        for (number, client) in asked.enumerated() where client.status != 429 {
            #expect(client.status == 200 && client.text == expected[number % 4])
        }
        #expect(asked.count { $0.status == 200 } >= 100)
    }

    @Test func `who leaves frees the stages that computed for them`() throws {
        let mesh = try ServedMesh(nodeCount: 2, layerCount: 6)
        let asked = (0..<8).map { number in mesh.ask(seed: number, tokenCount: 400) }
        try asked.read { $0.allSatisfy { !$0.text.isEmpty } }
        #expect(!mesh.workingNodes.isEmpty)
        for client in asked { client.close() }
        try eventually(within: .seconds(5), showing: mesh.mesh.logs) { mesh.workingNodes.isEmpty }
        #expect(asked.allSatisfy { $0.finishReason == nil })
    }

    @Test func `a signal lets answers end that are on their way`() throws {
        let mesh = try ServedMesh(nodeCount: 1, layerCount: 6)
        let asked = [mesh.ask(seed: 1, tokenCount: 300)]
        try asked.read { !$0[0].text.isEmpty }
        #expect(mesh.server.stop().code == 0)
        try asked.read { $0[0].hasEnded }
        #expect(asked[0].text == (try mesh.expectedText(seed: 1, tokenCount: 300)))
    }
}

/// Nodes with the embedded model, and a gateway that uses them.
private final class ServedMesh {
    let mesh: ProcessMesh
    let server: TestProcess
    private let address: PeerAddress
    private let first: PeerAddress
    private let nodeCount: Int
    /// The stop tokens, which tests suppress so that responses run to their limit.
    private let endlessly: [Int]

    init(nodeCount: Int, layerCount: Int) throws {
        self.nodeCount = nodeCount
        mesh = try ProcessMesh(named: "serve")
        try mesh.start(0, ["--layers", "\(layerCount)"])
        first = try mesh.address(0)
        for index in 1..<max(1, nodeCount) {
            try mesh.start(index, peer: first, ["--layers", "\(layerCount)"])
        }
        _ = try mesh.health(of: first) { run in
            run.field("missing") == "[]" && run.field("nodeCount") == "\(nodeCount)"
                && (nodeCount == 1 || run.field("atRisk") == "[]")
        }
        (server, address) = try mesh.serve([
            "--peer", first.description, "--swarm", mesh.swarm, "--data", mesh.clientData,
            "--wait", "60",
        ])
        let model = try TokenizerModel(try EmbeddedModel.checkpoint())
        endlessly = model.eosIDs
    }

    deinit { server.stop() }

    func ask(seed: Int, tokenCount: Int) -> StreamingClient {
        let biases = endlessly.map { "\"\($0)\":-100" }.joined(separator: ",")
        return StreamingClient(
            address, question: "Tell me a story.",
            "\"seed\":\(seed),\"max_tokens\":\(tokenCount),\"logit_bias\":{\(biases)}")
    }

    /// The response of `bored prompt` to the same request.
    func expectedText(seed: Int, tokenCount: Int) throws -> String {
        let biases = endlessly.flatMap { ["--logit-bias", "\($0)=-100"] }
        let run = try mesh.run(
            [
                "prompt", "Tell me a story.", "--alone", "--json", "--data", mesh.clientData,
                "--seed", "\(seed)", "--max-tokens", "\(tokenCount)",
            ] + biases)
        let line = try #require(run.output.split(separator: "\n").last)
        let answer = try JSONValue(parsing: Array(line.utf8))
        return try #require(answer["text"]?.string)
    }

    /// The indices of the nodes that are running a stage of any request.
    var workingNodes: [Int] {
        (0..<nodeCount).filter { index in
            let words = mesh.log(index).split(separator: "\n").compactMap { line in
                line.split(separator: " ").dropFirst().first
            }
            return words.count { $0 == "stage" } > words.count { $0 == "closed" }
        }
    }

    func kill(_ index: Int) { mesh.kill(index) }
}
