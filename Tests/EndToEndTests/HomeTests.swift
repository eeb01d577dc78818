import Glibc
import JSON
import Platform
import Primitives
import Store
import TestFigures
import TestProcesses
import Testing

/// Checks that nodes in homes serve each other through any kind of NAT, with output identical to a
/// single machine's.
///
/// `meet` is a publicly reachable host. It holds no layers, so all responses come from homes.
@Suite(.routers)
struct HomeTests {
    private static let half = ["--layers", "3"]
    private static let question = "What is a mesh?"

    /// Two homes with half of the model each.
    @Test(arguments: [
        ["cone", "cone"], ["cone", "symmetric"], ["symmetric", "symmetric"],
        ["carrier", "carrier"], ["firewall", "carrier"], ["cone+30s", "cone+30s"],
        ["ipv6", "ipv6"],
    ])
    func `two homes answer each other's prompts`(kinds: [String]) throws {
        let homes = try Homes(
            ["anna=\(kinds[0])", "bert=\(kinds[1])"], byIPv6: kinds.contains("ipv6"))
        for name in ["anna", "bert"] { try homes.start(name, Self.half) }
        try homes.waitForAllLayers()
        let alone = try homes.alone(Self.question)
        for name in ["anna", "bert"] {
            #expect(try homes.ask(name, Self.question) == alone, "from \(name)")
        }
    }

    @Test func `a home without a node asks two whose routers give each peer another port`() throws {
        let homes = try Homes(["anna=cone", "bert=symmetric", "carl=symmetric"])
        for name in ["bert", "carl"] { try homes.start(name, Self.half) }
        try homes.waitForLayers()
        let text = try homes.ask("anna", Self.question, homes.meetingPoint)
        #expect(try text == homes.alone(Self.question))
    }

    @Test func `homes that have met need nobody else any more`() throws {
        let homes = try Homes(["anna=cone", "bert=cone"])
        for name in ["anna", "bert"] { try homes.start(name, Self.half) }
        try homes.waitForAllLayers()
        let alone = try homes.alone(Self.question)
        #expect(try homes.ask("anna", Self.question) == alone)
        homes.machines.end(homes.meeting, isPowerCut: true)
        try homes.machines.change("cut", "meet")
        for name in ["anna", "bert"] {
            #expect(try homes.ask(name, Self.question) == alone, "from \(name)")
        }
    }

    /// Many ISPs do this every night, as does every router after a power cut.
    @Test(arguments: ["anna", "bert"])
    func `a text goes on when a router gets another address in the middle of it`(changed: String)
        throws
    {
        let homes = try Homes(["anna=cone", "bert=cone"])
        let node = try homes.start("anna", [])
        try homes.waitForLayers()
        let story = "Tell me a story"
        let arguments = ["--draft", "none"] + homes.meetingPoint + Homes.options
        let run = try homes.machines.ask(
            on: homes.machines["bert"], story, arguments, suspending: node
        ) {
            try homes.machines.change("renumber", changed)
        }
        let text = try homes.text(of: run)
        #expect(try text == homes.alone(story))
    }

    @Test(.portMapping)
    func `a router that opens ports makes a home reachable for all`() throws {
        let homes = try Homes(["anna=cone+upnp+natpmp", "bert=symmetric"])
        let node = try homes.start("anna", [])
        try homes.waitForLayers()
        let outside = homes.machines.outside(of: "anna") + ":7777"
        // The port mapping alone is enough, with no third node.
        let text = try homes.ask("bert", Self.question, ["--peer", outside])
        #expect(try text == homes.alone(Self.question))
        homes.machines.end(node)
        let refused = try homes.machines.ask(
            on: homes.machines["bert"], Self.question, ["--peer", outside, "--wait", "2"])
        #expect(refused.code == 1)
    }

    @Test func `two machines of one home find each other without an address`() throws {
        let homes = try Homes(["anna=cone:2"])
        homes.machines.isSociable = true
        for name in ["anna", "anna2"] { try homes.start(name, Self.half, peers: []) }
        try homes.waitForAllLayers()
        #expect(try homes.ask("anna", Self.question) == homes.alone(Self.question))
    }
}

/// Tests pairs among many homes, each of which has a unique model.
@Suite(.routers)
struct ManyHomesTests {
    /// A realistic mix: most routers are cone NATs, some are symmetric, and few homes are public.
    private static let kinds =
        Array(repeating: "open", count: 2) + Array(repeating: "cone", count: 8)
        + Array(repeating: "cone+30s", count: 2) + Array(repeating: "full-cone", count: 2)
        + Array(repeating: "carrier", count: 2) + Array(repeating: "symmetric", count: 3)
        + ["firewall"]
    /// The number of concurrent prompts.
    private static let crowd = 4
    /// The environment does not change while tests run.
    private static let pairCount =
        unsafe getenv("BORED_PAIRS").flatMap { unsafe Int(String(cString: $0)) } ?? 40

    /// `BORED_PAIRS=380` tests every ordered pair of homes.
    @Test func `of twenty mixed homes nineteen in twenty pairs serve each other`() throws {
        let names = Self.kinds.indices.map { "home\($0)" }
        let homes = try Homes(zip(names, Self.kinds).map { "\($0)=\($1)" })
        for (index, name) in names.enumerated() {
            try homes.importModel(number: index, named: name)
            try homes.start(name, ["--model", name])
        }
        try homes.waitForLayers()
        let alone = try names.map { name in
            try homes.alone("Hello", on: name, ["--model", name, "--max-tokens", "8"])
        }
        let count = Self.pairCount
        // Adjacent homes are often of the same kind, so each successive pair is farther apart.
        let pairs = (0..<count).map { number in
            let (asker, distance) = (number % names.count, number / names.count)
            return (asker, (asker + 1 + distance * 7 % (names.count - 1)) % names.count)
        }
        var silent: [String] = []
        for start in stride(from: 0, to: pairs.count, by: Self.crowd) {
            let round = pairs[start..<min(start + Self.crowd, pairs.count)]
            let questions = try round.map { asker, holder in
                try homes.machines.begin(
                    on: homes.machines[names[asker]], "Hello",
                    ["--model", names[holder], "--max-tokens", "8", "--json", "--wait", "20"])
            }
            for ((asker, holder), question) in zip(round, questions) {
                let run = question.finish()
                let answer = run.code == 0 ? Answer(run.output) : nil
                let nodes = try homes.nodes(of: names[holder])
                if answer?.text != alone[holder] || answer?.nodes != nodes {
                    silent.append("\(Self.kinds[asker]) asks \(Self.kinds[holder])")
                }
            }
        }
        show("\(pairs.count - silent.count) of \(pairs.count) pairs; not: \(silent)")
        #expect(silent.count * 20 <= pairs.count, "\(silent)")
    }
}

/// The final line of a response with `--json`.
private struct Answer {
    let text: String
    /// The short IDs of the nodes that computed the response.
    let nodes: Set<String>

    init?(_ output: String) {
        for line in output.split(separator: "\n") where line.hasPrefix("{\"text\"") {
            guard let fields = (try? JSONValue(parsing: Array(line.utf8)))?.object,
                let text = fields["text"]?.string, let chain = fields["chain"]?.array
            else { continue }
            self.text = text
            nodes = Set(
                chain.compactMap { $0.object?["node"]?.string.map { String($0.prefix(8)) } })
            return
        }
        return nil
    }
}

/// The homes in a test, and the public host that they bootstrap from.
private final class Homes {
    static let options = ["--json", "--wait", "30"]
    let machines: Machines
    let meeting: TestProcess
    /// The `--peer` arguments for the public host.
    let meetingPoint: [String]
    private var holders: [String] = []

    init(_ places: [String], byIPv6: Bool = false) throws {
        machines = try Machines(
            places: ["meet=open+ipv6"] + places, program: try BuiltProgram("bored").path)
        meetingPoint = machines.peer("meet", byIPv6: byIPv6)
        meeting = try machines.startNode(on: machines["meet"], ["--layers", "0"])
    }

    /// Starts a home's node, which knows only the public host.
    @discardableResult
    func start(_ name: String, _ arguments: [String], peers: [String]? = nil) throws -> TestProcess
    {
        let machine = machines[name]
        holders.append(name)
        return try machines.startNode(on: machine, arguments + (peers ?? meetingPoint))
    }

    func waitForLayers() throws {
        for name in holders { try machines.waitForLayers(on: machines[name]) }
    }

    /// Waits until each home's node knows a holder of every layer of the model that they share.
    func waitForAllLayers() throws {
        for name in holders { try machines.waitForAllLayers(knownTo: machines[name]) }
    }

    /// The response that a home gets, through its own node unless `arguments` name another.
    func ask(_ name: String, _ prompt: String, _ arguments: [String] = []) throws -> String {
        try text(of: machines.ask(on: machines[name], prompt, arguments + Self.options))
    }

    /// The text of a response, which the homes must have computed.
    func text(of run: TestProcess.Outcome) throws -> String {
        let answer = try #require(run.code == 0 ? Answer(run.output) : nil, "\(run.output)")
        // If no peer helps in time, the client falls back to the layers on its own disk.
        let homes = try holders.reduce(into: Set<String>()) { $0.formUnion(try nodes(of: $1)) }
        #expect(
            !answer.nodes.isEmpty && answer.nodes.isSubset(of: homes),
            "\(run.output)\(machines.logs)")
        return answer.text
    }

    /// The short ID of a home's node, read from its log.
    func nodes(of name: String) throws -> Set<String> {
        let log = try FileBytes.read(machines.log(machines[name]))
        let words = String(decoding: log, as: UTF8.self).split(separator: " ")
        return [String(try #require(words.drop { $0 != "node" }.dropFirst().first))]
    }

    /// The output of a single machine without a mesh.
    func alone(_ text: String, on name: String = "meet", _ arguments: [String] = []) throws
        -> String
    {
        let run = try machines.ask(
            on: machines[name], text, arguments + ["--alone", "--json"])
        return try #require(run.code == 0 ? Answer(run.output) : nil, "\(run.output)").text
    }

    /// Gives a home a unique tiny model.
    func importModel(number: Int, named name: String) throws {
        let folder = machines.data(machines[name])
        _ = try DataDirectory(folder)
        let path = folder + "/tiny.gguf"
        let bytes = TinyModelFile(innerSize: 64 + 8 * number).bytes
        let file = unsafe fopen(path, "w")
        // The count is the array's size.
        unsafe fwrite(bytes, 1, bytes.count, file)
        unsafe fclose(file)
        let run = try machines.run(
            on: machines[name], ["model", "import", path, "--name", name, "--data", folder])
        try #require(run.code == 0, "\(run.output)")
    }
}
