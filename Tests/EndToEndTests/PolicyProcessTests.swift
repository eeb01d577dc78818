import Foundation
import Identity
import JSON
import Platform
import Primitives
import Store
import TestProcesses
import Testing
import Wire

/// Tests `bored fleet apply`, `rollback` and `status` with real processes.
@Suite(.serialized, .built("bored")) struct PolicyProcessTests {
    private let mesh: ProcessMesh
    private let swarm: String

    /// Creates a fleet whose key is in data directory 0, which runs no node.
    init() throws {
        mesh = try ProcessMesh(named: "policy")
        let created = try mesh.run(
            ["fleet", "new", "cars", "--name", "Office", "--json", "--data", mesh.data(0)])
        swarm = "fleet:" + (try #require(created.field("key"))).filter { $0 != "\"" }
    }

    /// Runs a fleet command as the holder of the key, through a node or else without any.
    private func fleet(_ words: [String], through index: Int? = nil) throws -> TestProcess.Outcome {
        let peer = try index.map { try mesh.address($0) } ?? .deserted()
        let way = ["--peer", peer.description, "--wait", index == nil ? "0.1" : "30"]
        return try mesh.run(["fleet"] + words + way + ["--data", mesh.data(0)])
    }

    private func apply(_ text: String, _ extra: String..., through index: Int? = nil) throws
        -> TestProcess.Outcome
    {
        let path = mesh.data(0) + "/policy.json"
        try Data(text.utf8).write(to: URL(filePath: path))
        return try fleet(["apply", path] + extra, through: index)
    }

    private func savedPolicy(_ index: Int) -> SignedPolicy? {
        Fleet(swarm: swarm).flatMap { DataDirectory.policy(of: $0, in: mesh.data(index)) }
    }

    private func join(_ index: Int, as name: String, through other: Int? = nil) throws {
        let code = try fleet(["invite", "--name", name], through: other).output
        #expect(try mesh.run(["fleet", "join", code, "--data", mesh.data(index)]).code == 0)
    }

    private func start(_ index: Int, _ extra: String...) throws {
        try mesh.start(index, swarm: swarm, ["--no-port-mapping", "--no-local-discovery"] + extra)
    }

    private func wait(for what: String, _ isMet: () throws -> Bool) throws {
        try eventually(within: .seconds(60), showing: what + "\n" + mesh.logs, isMet)
    }

    private func status(of name: String) throws -> JSONValue? {
        let output = try fleet(["status", "--json"], through: 1).output
        return try JSONValue(parsing: Array(output.utf8))["members"]?.array?
            .first { $0["name"]?.string == name }
    }

    @Test func `a policy is obeyed without a restart, survives one, and is rolled back`() throws {
        try join(1, as: "van")
        try start(1)
        try join(2, as: "bus", through: 1)
        try start(2, "--memory", "64M", "--run", "circle", "--metrics", "127.0.0.1:0")
        let file = try TinyModelFile(layerCount: 2).write(in: mesh)
        let imported = try mesh.run(
            ["model", "import", file, "--name", "tiny", "--json", "--data", mesh.data(1)])
        let models = "\"models\": [{\"digest\": \(try #require(imported.field("digest")))}]"
        let first = try apply(
            "{\(models), \"limits\": {\"memory\": \"1G\", \"threads\": 1}}", through: 1)
        #expect(first.code == 0 && first.output.contains("confirmed policy 1"), "\(first.output)")
        try wait(for: "the policy's model") { mesh.log(2).contains("ready     tiny") }
        try wait(for: "the owner's override") {
            try status(of: "bus")?["overrides"] == .array([.string("memory")])
        }
        let place = mesh.log(2).split(separator: "http://").last?.prefix { $0 != "/" }
        let metrics = try #require(PeerAddress(String(place ?? "")))
        try wait(for: "the metrics") {
            let text = try HTTPExchange("GET", "/metrics", at: metrics).body
            return text.contains("\nbored_policy_sequence 1\n") && text.contains("member=\"bus\"")
        }
        let sample = try fleet(["status", "--sample"], through: 1).output
        #expect(sample.contains("3 members; a sample of"), "\(sample)")

        // A restored backup continues from the fleet's policy.
        try AccessFile(.policy, in: mesh.data(0)).remove()
        let later = Calendar.current.component(.hour, from: Date()) + 6
        let hours = "\(later % 24)-\((later + 1) % 24)"
        let second = try apply("{\(models), \"hours\": \"\(hours)\"}", through: 1)
        #expect(second.output.contains("Signed policy 2"), "\(second.output)")
        try wait(for: "the fleet's hours") { mesh.log(2).contains("outside hours") }
        try wait(for: "the reason") {
            try mesh.run(["presence", "--data", mesh.data(2)]).output.contains("fleet's")
        }
        try wait(for: "the saved policy") { savedPolicy(1)?.sequence == 2 }
        for index in [1, 2] { mesh.kill(index) }
        try start(1)
        try wait(for: "the restart") {
            try status(of: "van")?["presence"]?.string == "outside hours"
        }

        // A policy that is signed offline reaches the fleet with the next status.
        let offline = try fleet(["rollback"])
        #expect(offline.code == 0 && offline.output.contains("not handed"), "\(offline.output)")
        try wait(for: "the rollback") { try status(of: "van")?["presence"]?.string == "idle" }
        let bus = try status(of: "bus")
        #expect(bus?["online"] == .bool(false) && bus?["lastSeen"] != nil)
        let table = try fleet(["status"], through: 1).output
        #expect(table.contains("3 members, 1 node online. Policy 3."), "\(table)")
        #expect(table.contains(" ago ") && table.contains("never seen"), "\(table)")
    }

    @Test func `the policy decides what a name means, and offers only what a node has`() throws {
        try join(1, as: "van")
        try start(1)
        func offer(_ digest: String) throws -> TestProcess.Outcome {
            try apply("{\"models\": [{\"digest\": \(digest)}]}", through: 1)
        }
        func add(layerCount: Int, to index: Int) throws -> String {
            let file = try TinyModelFile(layerCount: layerCount).write(in: mesh)
            let imported = try mesh.run(
                ["model", "import", file, "--name", "tiny", "--json", "--data", mesh.data(index)])
            return try #require(imported.field("digest"))
        }
        let first = try add(layerCount: 2, to: 1)
        #expect(try offer(first).code == 0)
        let unpriced = try apply(
            """
            {"models": [{"digest": \(first)}], "payment": {"currency": "EUR", "payout": 1,
            "prices": {"other": {"input": 1, "output": 1}}, "gateways": []}}
            """, "--dry-run", through: 1)
        #expect(unpriced.output.contains("tiny is not billed"), "\(unpriced.output)")
        let update = try add(layerCount: 3, to: 2)
        let refused = try offer(update)
        #expect(refused.code == 1 && savedPolicy(0)?.sequence == 1, "\(refused.output)")
        #expect(refused.output.contains("removes model tiny"), "\(refused.output)")
        #expect(try apply("{\"models\": [{\"digest\": \(update)}]}").code == 1)
        // A restored administrator does not remove a model that it has never seen.
        try AccessFile(.policy, in: mesh.data(0)).remove()
        #expect(try apply("{}", through: 1).code == 1)
        try join(2, as: "bus", through: 1)
        try start(2)
        try wait(for: "the second node") { try offer(update).code == 0 }
        try wait(for: "the name's new meaning") {
            let words = ["prompt", "Hi", "--raw", "--model", "tiny", "--max-tokens", "1", "--json"]
            return try mesh.run(words + ["--data", mesh.data(1)]).field("modelDigest") == update
        }
        let both = "{\"models\": [{\"digest\": \(update)}, {\"digest\": \(first)}]}"
        #expect(try apply(both, through: 1).code == 0)
        try wait(for: "a status that tells the versions apart") {
            let table = try fleet(["status"], through: 1).output
            return [first, update].allSatisfy {
                table.contains("tiny (\($0.dropFirst().prefix(8)))")
            }
        }
    }

    @Test func `a file as people write it gives the policy of a clean one`() throws {
        let payment = """
            {"payment": {"currency": "EUR", "price": "0.02", "payout": "0.000014",
            "gateways": ["Office"]}, "hours": ["22:00-07:00"], "limits": {"memory": "2G"}}
            """
        #expect(try apply(payment, "--dry-run").output.contains("price 0.02 EUR"))
        #expect(savedPolicy(0) == nil)
        #expect(try apply(payment).output.contains("Signed policy 1"))
        let rate = try #require(savedPolicy(0)?.payment?.rates.first)
        #expect(rate.price == 20_000 && rate.payout == 14)
        let raised = payment.replacing("0.02", with: "0.03")
        let preview = try apply(raised, "--since", "\(rate.from)", "--dry-run").output
        #expect(preview.contains("price 0.02 EUR, payout 0.000014 EUR -> price 0.03"), "\(preview)")
        let untidy = """
            \u{FEFF}{"limits": {"memory": "2 GiB", "threads": null}, "hours": "22 - 7",\r
            "payment": {"currency": " eur", "price": 0.020, "payout": 1.4e-5,
            "gateways": "office "}}
            """
        #expect(try apply(untidy).output.contains("Nothing changes."))
        #expect(try apply("{}").code == 0)
        #expect(savedPolicy(0)?.payment?.gateways.map(\.days.upperBound) == [.last])
        #expect(try apply(untidy.replacing("\"office \"", with: "[]")).code == 0)
        let terms = try #require(savedPolicy(0)?.payment)
        #expect(
            terms.rates == [rate] && terms.gateways.map { $0.days.upperBound < .last } == [true])
    }

    @Test func `a mistake in the file is named, and nothing is signed`() throws {
        func payment(_ fields: String) -> String {
            "{\"payment\": {\"currency\": \"EUR\", \"price\": 1, \(fields)}}"
        }
        let mistakes = [
            "{\"Modles\": []}": "Did you mean 'models'?",
            "{\"limits\": {\"thread\": 1}}": "limits has the unknown key 'thread'. Did you mean",
            "{\"command\": \"ls\"}": "Its keys are models, hours",
            "{\"models\": [{\"digest\": \"tiny\"}]}": "models[0].digest must be a model's 64-digit",
            "{\"limits\": {\"memory\": 8}}": "at least 1M",
            "{\"rollout\": 101}": "from 0 to 100", "{\"rollout\": 1, \"rollout\": 2}": "twice",
            payment("\"payout\": 2, \"gateways\": []"): "payout above its price",
            payment("\"payout\": 0.0000001, \"gateways\": []"): "six decimal places",
            payment("\"payout\": \"0,5\", \"gateways\": []"): "such as \"0.02\"",
            payment("\"payout\": 1, \"gateways\": [\"ofice\"]"): "Did you mean 'office'?",
        ]
        for (text, advice) in mistakes {
            let run = try apply(text)
            #expect(run.code == 1 && run.output.contains(advice), "\(run.output)")
        }
        #expect(try fleet(["rollback"]).output.contains("no previous rules"))
        #expect(savedPolicy(0) == nil)
    }

    @Test func `a customer sees the prices of its models, and its amount so far`() throws {
        let code = try fleet(["invite", "--name", "shop"]).output
        #expect(try mesh.run(["fleet", "join", code, "--data", mesh.clientData]).code == 0)
        let file = """
            {"payment": {"currency": "EUR", "payout": 1, "gateways": ["shop"], "prices":
            {"boredling": {"input": 100000, "output": 0}, "secret": {"input": 1, "output": 1}}}}
            """
        #expect(try apply(file).code == 0)
        try DataDirectory(mesh.clientData).keep(try #require(savedPolicy(0)))
        let server = try CustomerServer(mesh)
        let key = try server.add("acme", "--model", "boredling")
        _ = try server.complete(key, promptCount: 5)
        try wait(for: "the amount") {
            try server.send("/v1/usage", key).json()["amount"]?.number == 0.5
        }
        let prices = try server.send("/v1/usage", key).json()["prices"]?.array
        #expect(prices?.map { $0["model"]?.string } == ["boredling"])
    }
}
