import Glibc
import JSON
import Platform
import Primitives
import TestProcesses
import Testing

/// Tests the Prometheus metrics of a running node.
@Suite(.serialized, .built("bored")) struct MetricsProcessTests {
    /// The metrics address that the node logged.
    private func metricsAddress(of mesh: ProcessMesh) throws -> PeerAddress {
        let words = mesh.log(0).split { " /".contains($0) || $0.isNewline }
        let index = try #require(words.firstIndex(of: "http:"), "\(words)")
        return try #require(PeerAddress(String(words[index + 1])))
    }

    @Test func `a node tells Prometheus what it did and what that cost`() throws {
        let mesh = try ProcessMesh(named: "metrics")
        try mesh.start(0, ["--metrics", "0", "--watts", "65", "--price", "0.3"])
        let node = try mesh.address(0)
        #expect(try mesh.health(of: node) { $0.code == 0 }.code == 0)
        let address = try metricsAddress(of: mesh)
        #expect(address.isLoopback)
        #expect(try mesh.prompt("Hello!", through: node).code == 0)
        // Energy and mesh state are both sampled once a second.
        let answer = try eventually(within: .seconds(20), showing: mesh.logs) {
            () -> HTTPExchange? in
            let answer = try HTTPExchange("GET", "/metrics", at: address)
            let isSampled =
                !answer.body.contains("\nbored_energy_tokens_total 0\n")
                && answer.body.contains("\nbored_layers_missing{model_name=\"boredling\"} 0\n")
            return isSampled ? answer : nil
        }
        let text = answer.body
        #expect(answer.status == 200)
        #expect(answer.head.contains("\r\nContent-Type: text/plain; version=0.0.4"))
        #expect(text.contains("\nbored_layers_missing{model_name=\"boredling\"} 0\n"))
        #expect(text.contains("\nbored_pipelines_stages_opened_total 1\n"))
        #expect(text.contains("\nbored_energy_price_per_million_tokens "))
        #expect(try HTTPExchange("GET", "/", at: address).status == 404)
        // A web page whose host name resolves to this address must not be able to read the metrics.
        let page = try HTTPExchange(
            "GET", "/metrics", at: address, host: "page.example")
        #expect(page.status == 403)

        let run = try mesh.run(["counters", "--json", "--price", "0.3", "--data", mesh.data(0)])
        let cost = try JSONValue(parsing: Array(run.output.utf8))["cost"]
        #expect(cost?["tokensPerJoule"] != nil && cost?["pricePerMillionTokens"] != nil)
        let table = try mesh.run(["counters", "--price", "0.3", "--data", mesh.data(0)])
        #expect(table.output.contains(" tokens per joule; a million tokens cost "))
    }
}
