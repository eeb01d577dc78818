import Discovery
import Identity
import Membership
import Primitives
import Testing

/// Tests which swarm, code and peers follow from a process's options and a computer's files.
struct SwarmChoiceTests {
    struct Case: Sendable, CustomTestStringConvertible {
        let testDescription: String
        var role = SwarmChoice.Role.command
        var data: String?
        var swarmName: String?
        var codes: [String] = []
        var files: [String: String] = [:]
        var expected: Swarm = .public
        var hasCode = true
        var peers: [String] = []

        func resolve() throws -> ResolvedSwarm {
            var choice = SwarmChoice(data: data) { $0 == "HOME" ? "/nowhere" : nil }
            (choice.role, choice.swarmName, choice.codes) = (role, swarmName, codes)
            return try choice.resolve { files[$0].map { Array($0.utf8) } }
        }
    }

    private static let root = NodeKeys.seeded(1)
    private static let peer = ["192.0.2.7:7777"]
    private static let open = Invitation(
        swarm: "home", addresses: [.init(192, 0, 2, 7, port: 7_777)])
    private static let curated = Invitation(
        swarm: .curated(CuratedSwarm(curator: root.signingKey)), addresses: open.addresses)
    private static let fleet = {
        var code = Invitation(swarm: .fleet(Fleet(key: root.signingKey)), addresses: open.addresses)
        code.certificate = Certificate(member: root.id, region: "", until: 1, fleet: root)
        return code
    }()
    private static let saved = ["/nowhere/.bored/joined": open.text + "\n"]
    private static let service = [
        "/var/lib/bored/swarm": fleet.swarm.name, "/var/lib/bored/member": fleet.text + "\n7\n",
    ]

    static let cases = [
        Case(testDescription: "nothing", hasCode: false),
        Case(
            testDescription: "a pasted code", codes: [" \"\(open.text.uppercased())\" "],
            expected: "home", peers: peer),
        Case(
            testDescription: "the later code", codes: [fleet.text, open.text], expected: "home",
            peers: peer),
        Case(testDescription: "an empty code", codes: [open.text, ""], hasCode: false),
        Case(
            testDescription: "a node's saved code", role: .node, files: saved, expected: "home",
            peers: peer),
        Case(testDescription: "a command goes through that node", files: saved, expected: "home"),
        Case(testDescription: "a named swarm", swarmName: "public", files: saved, hasCode: false),
        Case(testDescription: "another directory", data: "/other", files: saved, hasCode: false),
        Case(testDescription: "the service's fleet", files: service, expected: fleet.swarm),
        Case(testDescription: "not with --data", data: "/other", files: service, hasCode: false),
        Case(
            testDescription: "a user's own swarm first", files: service.merging(saved) { $1 },
            expected: "home"),
        Case(
            testDescription: "a user without the secret",
            files: ["/etc/bored/swarm": fleet.swarm.name], expected: fleet.swarm, hasCode: false),
        Case(
            testDescription: "the API server before the node", role: .server,
            data: "/var/lib/bored", files: ["/etc/bored/node.env": "BORED_JOIN=" + fleet.text],
            expected: fleet.swarm),
        Case(
            testDescription: "a curated swarm's client", codes: [fleet.text, curated.text],
            expected: curated.swarm, peers: peer),
    ]

    @Test(arguments: cases) func `options and files give one swarm`(example: Case) throws {
        let result = try example.resolve()
        #expect(result.swarm == example.expected && result.peers == example.peers)
        #expect((result.code != nil) == example.hasCode)
    }

    @Test(arguments: [SwarmChoice.Role.node, .server, .command])
    func `a damaged code closes a computer, and stops none of its processes`(role: SwarmChoice.Role)
        throws
    {
        let files = Self.saved.mapValues { _ in "bored" }
        let result = try Case(testDescription: "", role: role, files: files).resolve()
        #expect(result.closure?.name == "joined" && result.code == nil)
    }

    @Test(arguments: [[fleet.text, curated.text], [curated.text, fleet.text]])
    func `a node joins a fleet and a curated swarm`(codes: [String]) throws {
        let result = try Case(testDescription: "", role: .node, codes: codes).resolve()
        #expect(result.givenCode == Self.fleet && result.lentTo == Self.curated)
    }

    @Test(arguments: [
        Case(testDescription: "no word that starts with 'bored'", codes: peer),
        Case(testDescription: "code is incomplete", codes: [String(open.text.dropLast(9))]),
        Case(
            testDescription: "a wrong or missing character",
            codes: [open.text.dropLast(9) + "aaaaaaaaa"]),
        Case(
            testDescription: "'home', but --swarm is 'office'", swarmName: "office",
            codes: [open.text]),
        Case(testDescription: "1 to 64 bytes", swarmName: ""),
        Case(
            testDescription: "joined is damaged", swarmName: fleet.swarm.name,
            files: saved.mapValues { _ in "bored" }),
    ])
    func `a mistake is named`(example: Case) {
        let error = #expect(throws: MembershipError.self) { try example.resolve() }
        #expect(error?.description.contains(example.testDescription) == true)
    }
}
