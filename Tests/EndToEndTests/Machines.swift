import Glibc
import Platform
import Primitives
import Synchronization
import TestFigures
import TestProcesses
import Testing

/// Linked network namespaces that act as separate machines for the programs in them.
final class Machines {
    private static let ip = "/usr/sbin/ip"
    private static let nft = "/usr/sbin/nft"
    private static let count = Atomic(0)
    private let names: [String]
    /// The Scripts/lab/router-lab.py lab that contains the namespaces.
    private let laboratory: String?
    /// Each machine's name in the lab. `outside` has its public addresses.
    private let called: [String]
    private let outside: [(ipv4: String, ipv6: String)]
    private let place: TemporaryDirectory
    private let program: String
    private var nodes: [TestProcess] = []

    /// Whether this process can create namespaces, which requires root and iproute2.
    static let canBeMade = (try? Machines(["a"], program: "")) != nil
    /// Whether the machines can also do NAT, like a router or a container host.
    static let canTranslate: Bool = {
        guard let machine = try? Machines(["a"], program: "") else { return false }
        return (try? machine.run(0, [nft, "add table ip test"])) != nil
    }()

    /// Whether the machines can run behind the routers of `Scripts/lab/router-lab.py`.
    static let canHaveRouters = (try? Machines(places: ["a=cone"], program: "")) != nil

    /// Whether those routers also support port mapping.
    static let canOpenPorts: Bool = {
        guard canHaveRouters else { return false }
        return unsafe access("/usr/sbin/miniupnpd", X_OK) == 0
    }()

    init(_ names: [String], program: String) throws {
        self.program = program
        (laboratory, called, outside) = (nil, [], [])
        place = try TemporaryDirectory(prefix: "bored-machines")
        let prefix = Self.prefix()
        self.names = names.map { "\(prefix)\($0)" }
        for name in self.names { try Self.call([Self.ip, "netns", "add", name]) }
        for machine in names.indices { try ip(machine, "link set lo up") }
    }

    /// Creates hosts and homes on an isolated internet, from `anna=cone`, `meet=open` or the name
    /// of a world. See `Scripts/lab/router-lab.py --help` for the choices.
    init(places: [String], program: String) throws {
        self.program = program
        place = try TemporaryDirectory(prefix: "bored-machines")
        let laboratory = Self.prefix()
        self.laboratory = laboratory
        let lines = try Self.laboratory(["up", "--name", laboratory] + places)
            .split(separator: "\n").map { $0.split(separator: " ").map(String.init) }
        called = lines.map { $0[0] }
        outside = lines.map { ($0[1], $0[2]) }
        names = called.map { "\(laboratory)-\($0)" }
    }

    deinit {
        for node in nodes { node.kill() }
        if let laboratory {
            _ = try? Self.laboratory(["down", "--name", laboratory])
        } else {
            for name in names { _ = try? Self.call([Self.ip, "netns", "del", name]) }
        }
    }

    /// A unique prefix for namespace names, because tests run in parallel.
    private static func prefix() -> String {
        "bored-\(getpid())-\(count.wrappingAdd(1, ordering: .relaxed).newValue)"
    }

    // MARK: Lab

    private static let laboratoryProgram =
        "/" + #filePath.split(separator: "/").dropLast(3).joined(separator: "/")
        + "/Scripts/lab/router-lab.py"

    /// The index of the machine with this name in the lab.
    subscript(name: String) -> Int {
        guard let machine = called.firstIndex(of: name) else { fatalError("no machine \(name)") }
        return machine
    }

    /// The public IPv4 address of a machine or its router.
    func outside(of name: String) -> String { outside[self[name]].ipv4 }

    /// The `--peer` arguments for a machine's node, over IPv4 or IPv6.
    func peer(_ name: String, byIPv6: Bool = false) -> [String] {
        let (ipv4, ipv6) = outside[self[name]]
        return ["--peer", byIPv6 ? "[\(ipv6)]:7777" : "\(ipv4):7777"]
    }

    /// Runs a lab command, such as `renumber anna`, and returns its output.
    @discardableResult
    func change(_ words: String...) throws -> String {
        let name = laboratory ?? ""
        return try Self.laboratory([words[0], "--name", name] + words.dropFirst())
    }

    private static func laboratory(_ words: [String]) throws -> String {
        try call([laboratoryProgram] + words)
    }

    // MARK: Network

    /// Links an interface on each of two machines, with addresses such as `10.0.0.1/24`.
    func connect(_ one: (Int, String, String), _ other: (Int, String, String)) throws {
        try ip(
            one.0, "link add \(one.1) type veth peer name \(other.1) netns \(names[other.0])")
        for (machine, interface, address) in [one, other] {
            try ip(machine, "address add \(address) dev \(interface)")
            try ip(machine, "link set \(interface) up")
        }
    }

    /// Runs an ip(8) command on a machine.
    func ip(_ machine: Int, _ words: String) throws {
        try Self.call(
            [Self.ip, "-n", names[machine]] + words.split(separator: " ").map(String.init))
    }

    /// Mimics a container host's `--publish 7777:7777/udp`: forwards the port to the guest, and
    /// masquerades the guest's traffic behind the host's address.
    func publish(_ port: Int, of guest: String, on machine: Int, outside: String) throws {
        try run(machine, ["/bin/sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward"])
        for rule in [
            "add table ip nat",
            "add chain ip nat in { type nat hook prerouting priority -100; }",
            "add chain ip nat out { type nat hook postrouting priority 100; }",
            "add rule ip nat in iifname \(outside) udp dport \(port) dnat to \(guest):\(port)",
            "add rule ip nat out oifname \(outside) masquerade",
        ] { try run(machine, [Self.nft, rule]) }
    }

    // MARK: Programs

    /// Runs `body` in this process but inside a lab namespace, such as `anna`, `anna-router` or
    /// `internet`. The sockets and threads that it creates belong to that namespace.
    func inside<Value: Sendable>(
        _ name: String, _ body: @escaping @Sendable () throws -> Value
    ) throws -> Value {
        let (name, outcome) = ("\(laboratory ?? "")-\(name)", Outcome<Value>())
        let thread = try PlainThread(name: "bored-inside") {
            Self.enter(name)
            let result = Result(catching: body)
            outcome.value.withLock { $0 = result }
        }
        thread.join()
        guard let result = outcome.value.withLock({ $0 }) else { fatalError("it has ended") }
        return try result.get()
    }

    /// Moves this thread into a namespace. Ends the process on failure, so that test traffic never
    /// reaches the host's network.
    private static func enter(_ name: String) {
        typealias Call = @convention(c) (CInt, CInt) -> CInt
        // setns(2), which Swift's Glibc module does not expose.
        let enter = unsafe unsafeBitCast(dlsym(nil, "setns"), to: Call.self)
        let namespace = unsafe open("/run/netns/" + name, O_RDONLY)
        precondition(enter(namespace, 0x4000_0000) == 0, "no namespace \(name)")
        close(namespace)
    }

    /// Stops a node early, either gracefully or without notice, as in a power cut.
    func end(_ node: TestProcess, isPowerCut: Bool = false) {
        if isPowerCut { node.kill() } else { node.stop() }
        nodes.removeAll { $0 === node }
    }

    /// Starts a node on a machine. The node stops when this object is released.
    @discardableResult
    func startNode(on machine: Int, _ arguments: [String]) throws -> TestProcess {
        let own = [program, "node", "--swarm", "machines", "--data", data(machine)]
        let node = try start(
            machine, own + ProcessMesh.sharingMachine(arguments), log: log(machine))
        nodes.append(node)
        return node
    }

    /// Waits until a machine's node has loaded its layers.
    func waitForLayers(on machine: Int) throws {
        try eventually(showing: logs) { contents(ofLog: log(machine)).contains(" ready ") }
    }

    /// Waits until a machine's node knows a holder of every layer. Nodes that start apart may load
    /// the same layers, and a prompt computes missing layers itself instead of waiting for a move.
    func waitForAllLayers(knownTo machine: Int) throws {
        try waitForLayers(on: machine)
        try eventually(within: .seconds(60), showing: logs) {
            try run(on: machine, ["health", "--here", "--data", data(machine)]).code == 0
        }
    }

    /// Starts a prompt on a machine, through its own node or a peer.
    func begin(on machine: Int, _ text: String, _ arguments: [String]) throws -> TestProcess {
        try start(machine, prompt(text, on: machine) + arguments)
    }

    /// Runs a prompt to completion.
    func ask(on machine: Int, _ text: String, _ arguments: [String]) throws -> TestProcess.Outcome {
        try begin(on: machine, text, arguments).finish()
    }

    /// Runs a prompt to completion, and changes the network in the middle of its response. The
    /// node that computes it is suspended meanwhile, so that a step is in flight.
    func ask(
        on machine: Int, _ text: String, _ arguments: [String], suspending node: TestProcess,
        during change: () throws -> Void
    ) throws -> TestProcess.Outcome {
        let held = try HeldPrompt(
            command(prompt(text, on: machine) + arguments, on: machine), afterTokenCount: 10,
            within: .seconds(40))
        node.send(SIGSTOP)
        try held.release()
        try change()
        node.send(SIGCONT)
        return held.process.finish()
    }

    private func prompt(_ text: String, on machine: Int) -> [String] {
        [program, "prompt", text, "--swarm", "machines", "--seed", "7", "--data", data(machine)]
    }

    /// Runs the program on a machine to completion.
    func run(on machine: Int, _ arguments: [String]) throws -> TestProcess.Outcome {
        try start(machine, [program] + arguments).finish()
    }

    func data(_ machine: Int) -> String { "\(place.path)/\(machine)" }
    func log(_ machine: Int) -> String { "\(place.path)/\(machine).log" }

    /// The ends of all nodes' logs, to explain a failure.
    var logs: String {
        names.indices.map { "\(names[$0]):\n\(contents(ofLog: log($0)).suffix(4_000))" }.joined()
    }

    /// Whether programs may use discovery on these machines' networks, which tests otherwise
    /// disable.
    var isSociable = false

    private func command(_ words: [String], on machine: Int) -> [String] {
        let looks = isSociable ? ["/usr/bin/env", "BORED_NO_LOCAL_DISCOVERY=0"] : []
        return [Self.ip, "netns", "exec", names[machine]] + looks + words
    }

    func start(_ machine: Int, _ words: [String], log: String? = nil) throws -> TestProcess {
        try TestProcess(Self.ip, Array(command(words, on: machine).dropFirst()), log: log)
    }

    func run(_ machine: Int, _ words: [String]) throws {
        try Self.call(command(words, on: machine))
    }

    /// Runs a command that must succeed, and returns its output.
    @discardableResult
    private static func call(_ command: [String]) throws -> String {
        let run = try TestProcess.run(command[0], Array(command.dropFirst()))
        guard run.code == 0 else {
            throw SystemError(code: EPERM, call: command.joined(separator: " ") + "\n" + run.output)
        }
        return run.output
    }
}

/// Holds the result of a thread.
private final class Outcome<Value: Sendable>: Sendable {
    let value = Mutex<Result<Value, any Error>?>(nil)
}

extension Trait where Self == ConditionTrait {
    /// Skips a test if network namespaces cannot be created.
    static var namespaces: Self { asRoot(if: Machines.canBeMade, "iproute2") }

    /// Skips a test if network namespaces cannot do NAT.
    static var addressTranslation: Self { asRoot(if: Machines.canTranslate, "iproute2 nftables") }

    /// Skips a test if `Scripts/lab/router-lab.py` cannot create routers.
    static var routers: Self { asRoot(if: Machines.canHaveRouters, "iproute2 nftables python3") }

    /// Skips a test if the routers of `Scripts/lab/router-lab.py` cannot map ports.
    static var portMapping: Self {
        asRoot(if: Machines.canOpenPorts, "iproute2 nftables python3 miniupnpd-nftables")
    }

    /// Skips a test unless `isPossible`, giving root and the Debian `packages` as the reason.
    static func asRoot(
        if isPossible: @autoclosure @escaping @Sendable () -> Bool, _ packages: String
    ) -> Self {
        .slow(
            requiring: isPossible(),
            "needs root: as root, apt-get install \(packages) && make test RELEASE=1")
    }
}
