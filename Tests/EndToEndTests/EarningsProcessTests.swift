import Glibc
import Identity
import JSON
import Ledger
import Platform
import Primitives
import Store
import TestProcesses
import Testing
import Wire

/// Tests that real nodes and clients keep their ledgers, and work without them.
@Suite(.serialized, .built("bored")) struct EarningsProcessTests {
    private let mesh: ProcessMesh
    private var data: [String] { ["--data", mesh.data(0)] }

    init() throws { mesh = try ProcessMesh(named: "ledger") }

    private func wait(until isMet: () throws -> Bool) throws {
        try eventually(within: .seconds(120), showing: mesh.logs, isMet)
    }

    /// One figure of the total that `bored earnings` shows for node 0.
    private func total(_ name: String) throws -> Double {
        let run = try mesh.run(["earnings", "--json"] + data)
        return try #require(run.field(name).flatMap { Double($0) }, "\(run.output)")
    }

    private func prompt() throws {
        let run = try mesh.prompt("Hi", through: try mesh.address(0))
        try #require(run.code == 0, "\(run.output)")
    }

    @Test func `earnings outside a fleet survive SIGKILL, and SIGTERM loses nothing`() throws {
        try mesh.start(0)
        try prompt()
        try wait { try total("requests") > 0 && total("units") > 0 }
        mesh.kill(0)
        let (requests, units) = (try total("requests"), try total("units"))
        #expect(try total("tokens") > 0 && total("traffic_bytes") > 0 && units > 0)

        try mesh.start(0)
        try prompt()
        Glibc.kill(try #require(mesh.processID(0)), SIGTERM)
        try wait { Files.byteCount(mesh.data(0) + "/node.json") == nil }
        #expect(try total("requests") > requests && total("units") > units)
        #expect(try Ledger(in: mesh.data(0)).vouchers(of: .first ... .last, limit: 1).isEmpty)
        #expect(Files.byteCount(Ledger.path(in: mesh.clientData)) == nil)
    }

    @Test func `a damaged ledger stops no response, and its work is booked later`() throws {
        let path = Ledger.path(in: try DataDirectory(mesh.data(0)).path)
        try Files.write(Array(repeating: 7, count: 4_096), to: path, isDurable: false)
        try mesh.start(0)
        try prompt()
        try wait { mesh.log(0).contains("accounting has stopped") }
        let (earnings, doctor) = (
            try mesh.run(["earnings"] + data), try mesh.run(["doctor"] + data)
        )
        #expect(earnings.code == 1 && earnings.output.contains("ledger.db is damaged"))
        #expect(doctor.output.contains("work is not being recorded"), "\(doctor.output)")
        try wait { try mesh.run(["presence"] + data).output.contains("accounting stopped") }

        try Files.remove(path)
        try wait { try mesh.log(0).contains("accounting has resumed") && total("units") > 0 }
        #expect(mesh.log(0).ranges(of: "accounting has").count == 2)
    }

    @Test func `a fleet's client and node keep the same vouchers, which the owner sees paid`()
        throws
    {
        let created = try mesh.run(["fleet", "new", "cars", "--json"] + data)
        let swarm = "fleet:" + (try #require(created.field("key"))).filter { $0 != "\"" }
        try mesh.start(0, swarm: swarm)
        try mesh.waitForLayers(0)
        let code = try mesh.run(["fleet", "invite", "--name", "gateway"] + data).output
        let client = ["--data", mesh.clientData]
        _ = try mesh.run(["fleet", "join", String(code.prefix { !$0.isNewline })] + client)
        let peer = ["--peer", try mesh.address(0).description, "--wait", "60"]
        func vouchers(in folder: String) throws -> [Voucher] {
            try Ledger.existing(in: folder)?.vouchers(of: .first ... .last, limit: 999) ?? []
        }
        // On a busy machine, a client may exit before the node's claim arrives.
        try wait {
            let prompt = try mesh.run(["prompt", "Hi", "--max-tokens", "8"] + peer + client)
            try #require(prompt.code == 0, "\(prompt.output)")
            return try !vouchers(in: mesh.clientData).isEmpty && !vouchers(in: mesh.data(0)).isEmpty
        }
        Glibc.kill(try #require(mesh.processID(0)), SIGTERM)
        try wait { Files.byteCount(mesh.data(0) + "/node.json") == nil }
        let (signed, received) = (try vouchers(in: mesh.clientData), try vouchers(in: mesh.data(0)))
        #expect(Set(received.map(\.tabID)).isSubset(of: signed.map(\.tabID)))
        let payer = signed[0].payer
        let terms = PaymentTerms(
            currency: "EUR", rates: [.init(from: .first, price: 1 << 30, payout: 1_000_000_000)],
            gateways: [.init(member: payer)])
        let directory = try DataDirectory(mesh.data(0))
        let keys = try #require(try directory.roster()).keys
        try directory.keep(SignedPolicy(sequence: 1, payment: terms, rules: [], fleet: keys))
        let milliunits = Double(received.reduce(0) { $0 + $1.milliunits })
        #expect(try total("paid_units") == milliunits / 1e3 && total("money") == milliunits / 1e6)
        #expect(try mesh.run(["earnings", "--json"] + client).field("days") == "[]")
    }

    @Test func `the API server shows earnings only for the owner token`() throws {
        let (server, address) = try mesh.serve(["--alone"] + data)
        defer {
            server.send(SIGTERM)
            _ = server.finish()
        }
        #expect(try HTTPExchange("GET", "/mesh/earnings", at: address).status == 403)
        let token = Files.text(mesh.data(0) + "/owner-token-127.0.0.1-\(address.port)") ?? ""
        let report = try HTTPExchange(
            "GET", "/mesh/earnings", at: address, headers: ["X-Owner-Token: " + token]
        ).json()
        let days = ["since", "until"].compactMap { report[$0]?.string.flatMap { CalendarDay($0) } }
        #expect(days.count == 2 && days[0] + 29 == days[1] && report["days"] == .array([]))
    }

    @Test(.asRoot(if: InstalledService.canBeMade, "iproute2 util-linux"))
    func `root and the group read the installed service's earnings, and others are told how`()
        throws
    {
        let script = #"""
            chmod 755 /var/lib/bored
            service node --listen 127.0.0.1:7777 --run never 2> "$place/node.log" &
            until grep -qs pid /var/lib/bored/node.json; do kill -0 $!; sleep 0.1; done
            sudo_bored health --wait 60 > /dev/null || true
            kill "$(sed -E 's/.*"pid":([0-9]+).*/\1/' /var/lib/bored/node.json)" && wait
            as ann "$bored" earnings || true
            sudo_bored earnings | grep '^total'
            sed -i 's/^bored:x:4240:$/&ann/' /etc/group
            as ann "$bored" earnings | grep '^total'
            stat -c '%a %U' /var/lib/bored/ledger.db
            """#
        let run = try InstalledService().run(script)
        #expect(run.code == 0 && run.output.hasSuffix("640 bored\n"), "\(run.output)")
        #expect(run.output.contains("may not read") && run.output.contains("adduser ann bored"))
    }
}
