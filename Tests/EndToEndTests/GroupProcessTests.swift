import Glibc
import JSON
import Platform
import Primitives
import Tensors
import TestProcesses
import Testing

/// Tests tensor parallelism on real processes. Computers on loopback share their cores, so they
/// form a group only with `--tensor-parallel on`.
@Suite(.serialized, .built("bored")) struct GroupProcessTests {
    private let mesh: ProcessMesh
    private let swarm: String
    private let wishes = ["--model", "tiny", "--raw", "--seed", "3", "--max-tokens", "40"]

    /// Creates a fleet whose first computer has the model.
    init() throws {
        mesh = try ProcessMesh(named: "group")
        let file = try TinyModelFile(blocks: (.q4, 2), innerSize: 512).write(in: mesh)
        try #require(
            try mesh.run(["model", "import", file, "--name", "tiny", "--data", mesh.data(0)]).code
                == 0)
        let made = try mesh.run(["fleet", "new", "home", "--json", "--data", mesh.data(0)])
        swarm = "fleet:" + (try #require(try json(made)["key"]?.string))
    }

    /// Starts a member that holds no layers, and so has to fetch the weights in order to help.
    private func join(_ index: Int, _ name: String, _ options: [String] = []) throws {
        let invited = try mesh.run([
            "fleet", "invite", "--name", name, "--json", "--data", mesh.data(0),
        ])
        let code = try #require(try json(invited)["invitation"]?.string)
        try mesh.start(
            index, peer: try mesh.address(0), swarm: swarm,
            ["--join", code, "--layers", "0"] + options)
    }

    private func ask(_ options: [String] = []) throws -> JSONValue {
        let place = options.contains("--alone") ? [] : ["--peer", try mesh.address(0).description]
        return try json(
            mesh.run(
                ["prompt", "A car", "--json", "--data", mesh.data(0)] + wishes + place + options))
    }

    private func states(_ answer: JSONValue) -> [String] {
        let helpers = answer["stats"]?["groups"]?.array?.first?["helpers"]?.array ?? []
        return helpers.compactMap { $0["state"]?.string }.sorted()
    }

    /// Prompts until the stage reports these states, and checks every response.
    private func awaitStates(_ expected: [String], ids: JSONValue?) throws {
        try eventually(within: .seconds(60), showing: mesh.logs) {
            let answer = try ask()
            #expect(answer["ids"] == ids)
            return states(answer) == expected
        }
    }

    @Test func `members fetch the weights, help, leave and return, and no token changes`() throws {
        let ids = try #require(try ask(["--alone"])["ids"])
        try mesh.start(0, swarm: swarm, ["--model", "tiny", "--tensor-parallel", "on"])
        try join(1, "den")
        try join(2, "attic", ["--kernel", "scalar"])
        try join(3, "shed", ["--tensor-parallel", "off"])
        try awaitStates(["helping", "helping", "refuses"], ids: ids)
        try eventually {
            try mesh.run(["status", "--data", mesh.data(0)]).output.contains(
                "shed has it turned off")
        }

        #expect(try mesh.run(["pause", "--data", mesh.data(1)]).code == 0)
        try awaitStates(["busy", "helping", "refuses"], ids: ids)
        mesh.kill(2)
        #expect(try ask()["ids"] == ids)
        try mesh.start(2, peer: try mesh.address(0), swarm: swarm, ["--layers", "0"])
        #expect(try mesh.run(["resume", "--data", mesh.data(1)]).code == 0)
        try awaitStates(["helping", "helping", "refuses"], ids: ids)
    }

    @Test func `a helper that holds no layers is paid in the fleet's statement`() throws {
        let (admin, office) = (mesh.data(0), mesh.clientData)
        @discardableResult func run(in data: String, _ words: String...) throws -> JSONValue {
            try json(mesh.run(words + ["--json", "--data", data]))
        }
        let invited = try run(in: admin, "fleet", "invite", "--name", "office")
        try run(in: office, "fleet", "join", try #require(invited["invitation"]?.string))
        try mesh.start(0, swarm: swarm, ["--model", "tiny", "--tensor-parallel", "on"])
        try join(1, "den")
        // Under a policy, the helper would download nothing.
        try awaitStates(["helping"], ids: try ask(["--alone"])["ids"])
        let peer = try mesh.address(0).description
        let terms = #""currency": "EUR", "price": "3000", "payout": "2100", "gateways": ["office"]"#
        try Files.write(Array(#"{"payment": {\#(terms)}}"#.utf8), to: admin + "/policy.json")
        try run(in: admin, "fleet", "apply", admin + "/policy.json", "--peer", peer, "--wait", "60")
        try eventually(within: .seconds(60), showing: mesh.logs) {
            let words = ["prompt", "A car", "--peer", peer, "--json", "--data", office]
            return states(try json(mesh.run(words + wishes))) == ["helping"]
        }
        try run(in: office, "fleet", "export", office + "/vouchers")
        try run(in: admin, "fleet", "import", office + "/vouchers")
        let month = "\(CalendarDay(unixSeconds: SystemClock.wallSeconds()))".dropLast(3)
        try run(in: admin, "fleet", "statement", "--month", "\(month)", "--output", admin + "/out")
        let payouts = try TestProcess.shell("cut -d , -f 3,4 \(admin)/out/payouts.csv").output
        let units = payouts.split(whereSeparator: \.isNewline).first { $0.contains("den") }?
            .split(separator: ",").last.flatMap { Double($0) }
        #expect(units ?? 0 > 0, "\(payouts)")
    }

    @Test func `a helper lets go of a model that is deleted`() throws {
        let ids = try #require(try ask(["--alone"])["ids"])
        try mesh.start(0, swarm: swarm, ["--model", "tiny", "--tensor-parallel", "on"])
        try join(1, "den")
        try awaitStates(["helping"], ids: ids)
        let maps = "/proc/\(try #require(mesh.processID(1)))/maps"
        func hasPieces() throws -> Bool {
            try TestProcess.shell("grep models/pieces \(maps)").output.contains("models/pieces")
        }
        #expect(try hasPieces())
        #expect(try mesh.run(["rm", "tiny", "--data", mesh.data(0)]).code == 0)
        try eventually(within: .seconds(30), showing: mesh.logs) { try !hasPieces() }
    }

    @Test func `a helper does not download a model again that was deleted there`() throws {
        let ids = try #require(try ask(["--alone"])["ids"])
        try mesh.start(0, swarm: swarm, ["--model", "tiny", "--tensor-parallel", "on"])
        try join(1, "den")
        try awaitStates(["helping"], ids: ids)
        let removed = try mesh.run(["model", "remove", "tiny", "--data", mesh.data(1)])
        try #require(removed.code == 0, "\(removed.output)")
        try awaitStates(["lacksWeights"], ids: ids)
        for _ in 0..<3 {
            // The leader asks again every two seconds.
            sleep(2)
            #expect(states(try ask()) == ["lacksWeights"])
        }
    }

    @Test func `private layers on a trusted node are shown to no helper`() throws {
        let ids = try #require(try ask(["--alone"])["ids"])
        try mesh.start(0, swarm: swarm, ["--model", "tiny", "--tensor-parallel", "on"])
        try join(1, "den")
        try awaitStates(["helping"], ids: ids)
        let node = try #require(try ask()["chain"]?.array?.first?["node"]?.string)
        let answer = try ask(["--trust", node, "--private-layers", "1"])
        #expect(answer["ids"] == ids && states(answer).isEmpty)
        try awaitStates(["helping"], ids: ids)
    }
}

/// The last line of a command's output.
private func json(_ outcome: TestProcess.Outcome) throws -> JSONValue {
    try #require(outcome.code == 0, "\(outcome.output)")
    let line = try #require(outcome.output.split(separator: "\n").last { $0.hasPrefix("{") })
    return try JSONValue(parsing: Array(line.utf8))
}
