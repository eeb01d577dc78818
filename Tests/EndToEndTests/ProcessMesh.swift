import Glibc
import Networking
import Platform
import Primitives
import Store
import TestProcesses
import Testing

/// One test's node processes, on loopback in their own swarm. They are killed when the test ends.
final class ProcessMesh {
    let program: String
    let swarm: String
    private let place: TemporaryDirectory
    private var running: [Int: TestProcess] = [:]

    /// Throws if the program was not built. Tests that use this have the `.built("bored")` trait.
    init(named name: String) throws {
        program = try BuiltProgram("bored").path
        swarm = "\(name)-\(getpid())"
        place = try TemporaryDirectory(prefix: "bored-tests")
    }

    /// The nodes must end before their directories are removed.
    deinit { for node in running.values { node.kill() } }

    func data(_ index: Int) -> String { place.path + "/node\(index)" }
    var clientData: String { place.path + "/client" }

    // MARK: Nodes

    /// Starts or restarts a node. `swarm` and `program` default to the mesh's own.
    func start(
        _ index: Int, peer: PeerAddress? = nil, swarm other: String? = nil, program: String? = nil,
        _ extra: [String] = []
    ) throws {
        var arguments = [
            "node", "--listen", "127.0.0.1:0", "--swarm", other ?? swarm, "--data", data(index),
        ]
        if let peer { arguments += ["--peer", peer.description] }
        running[index] = try TestProcess(
            program ?? self.program, arguments + Self.sharingMachine(extra),
            log: place.path + "/\(index).log")
    }

    /// Adds the defaults for a node that shares its machine with others. It would otherwise mistake
    /// their CPU load for the owner's, and start a thread for every core.
    static func sharingMachine(_ options: [String]) -> [String] {
        [["--run", "always"], ["--threads", "1"]].filter { !options.contains($0[0]) }
            .flatMap(\.self) + options
    }

    /// Kills a node without notice to its peers.
    func kill(_ index: Int) { running.removeValue(forKey: index)?.kill() }

    func processID(_ index: Int) -> pid_t? { running[index]?.processID }

    /// The index of the running node with an ID.
    func index(of id: String) throws -> Int {
        try #require(
            try running.keys.first {
                try DataDirectory(data($0)).runningNode()?.id.description == id
            })
    }

    /// A node's log so far.
    func log(_ index: Int) -> String { contents(ofLog: "\(place.path)/\(index).log") }

    /// The ends of all running nodes' logs, to explain a failure.
    var logs: String {
        running.keys.sorted().map { "node \($0):\n\(log($0).suffix(4_000))" }.joined()
    }

    /// Waits until a node has logged a text `count` times.
    func wait(
        for text: String, count: Int = 1, in index: Int, within limit: Interval = .seconds(30),
        file: String = #fileID, line: Int = #line
    ) throws {
        try eventually(within: limit, showing: logs, file: file, line: line) {
            log(index).ranges(of: text).count >= count
        }
    }

    /// Waits until a node has loaded layers.
    func waitForLayers(_ index: Int) throws { try wait(for: " ready ", in: index) }

    /// Waits until a node reports its listening address, and returns it.
    func address(_ index: Int) throws -> PeerAddress {
        let directory = try DataDirectory(data(index))
        return try eventually(within: .seconds(20), showing: log(index)) {
            directory.runningNode().flatMap {
                $0.processID == processID(index) ?? -1 ? $0.address : nil
            }
        }
    }

    // MARK: Commands

    /// Runs the program to completion.
    func run(_ arguments: [String]) throws -> TestProcess.Outcome {
        try TestProcess.run(program, arguments)
    }

    /// Starts the program in the background.
    func begin(_ arguments: [String]) throws -> TestProcess { try TestProcess(program, arguments) }

    /// Starts a prompt, and holds its response after some tokens.
    func hold(
        _ arguments: [String], afterTokenCount count: Int, within limit: Interval = .seconds(40)
    ) throws -> HeldPrompt {
        try HeldPrompt([program] + arguments, afterTokenCount: count, within: limit)
    }

    /// Starts `bored serve` on a free port and waits until it is listening.
    func serve(_ arguments: [String]) throws -> (server: TestProcess, address: PeerAddress) {
        let server = try begin(["serve", "--json", "--listen", "127.0.0.1:0"] + arguments)
        return (server, try server.listeningAddress())
    }

    /// Runs a prompt on the mesh, or with `--alone` if no peer is given.
    ///
    /// - Parameter awaitsDrafts: whether the response waits for its drafter, instead of racing it.
    func prompt(
        _ text: String, through peer: PeerAddress? = nil, _ extra: [String] = [],
        awaitsDrafts: Bool = false
    ) throws -> TestProcess.Outcome {
        let wait = extra.contains("--wait") ? [] : ["--wait", "30"]
        let way =
            peer.map { ["--peer", $0.description, "--swarm", swarm] + wait }
            ?? ["--alone"]
        let words =
            ["prompt", text, "--json", "--data", clientData, "--max-tokens", "40"] + way + extra
        guard awaitsDrafts else { return try run(words) }
        return try TestProcess.run("/usr/bin/env", ["BORED_TEST_AWAIT_DRAFTS=1", program] + words)
    }

    func health(of peer: PeerAddress, swarm other: String? = nil, _ extra: [String] = []) throws
        -> TestProcess.Outcome
    {
        let mesh = ["--peer", peer.description, "--swarm", other ?? swarm, "--data", clientData]
        return try run(["health", "--json"] + mesh + extra)
    }

    /// Waits until `bored health` gives a result that `isWanted`, and returns it.
    func health(
        of peer: PeerAddress, _ extra: [String] = [], file: String = #fileID, line: Int = #line,
        until isWanted: (TestProcess.Outcome) -> Bool
    ) throws -> TestProcess.Outcome {
        var last = ""
        return try eventually(showing: last + logs, file: file, line: line) {
            let run = try health(of: peer, extra)
            last = run.output
            return isWanted(run) ? run : nil
        }
    }
}

extension TestProcess {
    /// Waits until `bored serve --json` is listening, and returns its address.
    func listeningAddress() throws -> PeerAddress {
        var address: PeerAddress?
        try wait {
            let rest = output.split(separator: "http://").dropFirst().first
            address = rest.flatMap { PeerAddress(String($0.prefix { $0 != "\"" })) }
            return address != nil
        }
        return try #require(address)
    }
}

extension PeerAddress {
    /// A loopback address where nothing listens: the port was free a moment ago.
    static func deserted() throws -> PeerAddress {
        try DatagramSocket(binding: PeerAddress(127, 0, 0, 1, port: 0)).address
    }
}
