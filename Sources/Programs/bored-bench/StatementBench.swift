import Glibc
import Identity
import Platform
import Primitives
import Statements
import Store
import Wire

/// Generates a fleet in which every member has a voucher for each of 30 days, and measures the time
/// and memory that `bored` needs to list the members, import the vouchers and bill the month.
enum StatementBench {
    private static let (dayCount, customerCount) = (30, 1_000)
    private static let firstDay = CalendarDay(number: 20_089)

    /// Runs the benchmark of a fleet's statements with the `bored` next to this program, in a
    /// temporary directory. Returns the exit code.
    static func run(memberCount: Int) throws -> Int32 {
        let place = try TemporaryDirectory(prefix: "bored-bench")
        let (data, export) = (place.path + "/data", place.path + "/vouchers")
        try generate(memberCount: memberCount, in: try DataDirectory(data), export: export)
        report("fleet", "\(memberCount) members, \(memberCount * dayCount) vouchers")
        let month = BillingMonth(containing: firstDay).description
        let commands = [
            ("list", []), ("list", ["--json"]), ("import", [export]),
            ("statement", ["--month", month, "--output", place.path + "/output"]),
        ]
        let program = Files.parent(of: Files.linkTarget(ChildProcess.ownPath) ?? "") + "/bored"
        for (index, (name, rest)) in commands.enumerated() {
            let (log, start) = (place.path + "/\(index).log", SystemClock.now())
            let child = try ChildProcess(
                path: program, arguments: ["fleet", name, "--data", data] + rest, log: log)
            var (status, usage) = (CInt(0), rusage())
            // Both pointers refer to local variables.
            guard unsafe wait4(child.processID, &status, 0, &usage) > 0, status == 0 else {
                print(String(decoding: try FileBytes.read(log), as: UTF8.self))
                return 1
            }
            report(
                "fleet \(name)\(rest == ["--json"] ? " --json" : "")",
                "\(decimal(SystemClock.now().since(start).seconds, 2)) s, "
                    + "\(usage.ru_maxrss / 1_024) MiB")
        }
        return 0
    }

    /// Writes a generated fleet's roster and policy, and an export with its gateway's vouchers.
    private static func generate(memberCount: Int, in directory: DataDirectory, export: String)
        throws
    {
        var random = SeededRandom(seed: 1)
        var roster = Roster(name: "bench", seed: Bytes32(random: &random))
        let until = SystemClock.wallSeconds() + 365 * 86_400
        for index in 0..<memberCount {
            var member = Roster.Member(
                id: NodeID(Bytes32(random: &random)), name: "car \(index)", region: "eu",
                until: until)
            member.nodes = [NodeID(Bytes32(random: &random))]
            member.isRevoked = index % 100 == 99
            roster.members.append(member)
        }
        try directory.keep(roster, holding: try directory.lockRoster())
        let gateway = NodeKeys(onlySigningWith: Bytes32(random: &random))
        let terms = PaymentTerms(
            currency: "EUR", rates: [.init(from: .first, price: 250_000, payout: 175_000)],
            gateways: [.init(member: gateway.id)])
        try directory.keep(SignedPolicy(sequence: 1, payment: terms, rules: [], fleet: roster.keys))
        let swarm = SwarmKey(name: roster.fleet.swarmName)
        var numbers = (0..<memberCount * dayCount).makeIterator()
        try ExportFile.write(to: export, fleet: roster.fleet, customers: []) {
            let page = (0..<4_096).compactMap { _ in numbers.next() }.map { number in
                let member = roster.members[number % memberCount]
                let tab = Voucher.Tab(
                    serial: 1, payee: member.id, stage: member.nodes[0],
                    day: firstDay + number / memberCount,
                    customer: CustomerID(rawValue: UInt64(1 + random.below(customerCount))))
                let milliunits = UInt64(1 + random.below(1_000_000_000))
                return Voucher(tab, milliunits: milliunits, swarm: swarm, payer: gateway)
            }
            return page.isEmpty ? nil : page
        }
    }
}
