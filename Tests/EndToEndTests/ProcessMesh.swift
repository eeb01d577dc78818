import Glibc
import Networking
import Platform
import Primitives
import Store
import Testing

/// One test's node processes, on loopback in their own swarm. They stop when the test ends.
final class ProcessMesh {
    /// The exit code and output of one command.
    struct Run {
        var code: Int32
        var output: String

        /// The text of a field, from the last JSON line that contains it.
        func field(_ name: String) -> String? {
            for line in output.split(separator: "\n").reversed() {
                guard let start = line.firstRange(of: "\"\(name)\":") else { continue }
                let rest = line[start.upperBound...]
                if rest.hasPrefix("["), let end = rest.firstIndex(of: "]") {
                    return String(rest[...end])
                }
                return String(rest.prefix { $0 != "," && $0 != "}" })
            }
            return nil
        }
    }

    let program: String
    let swarm: String
    private let place: TemporaryDirectory
    private var running: [Int: ChildProcess] = [:]
    private var runCount = 0

    /// Throws if the program was not built. Tests that use this have the `.built("bored")` trait.
    init(named name: String) throws {
        program = try BuiltProgram("bored").path
        swarm = "\(name)-\(getpid())"
        place = try TemporaryDirectory(prefix: "bored-tests")
    }

    deinit {
        for node in running.values { node.terminate() }
        // Kill any node that has not left by then, so that a bug here cannot hang the tests.
        usleep(500_000)
        for node in running.values { node.kill() }
        for node in running.values { node.wait() }
    }

    func data(_ index: Int) -> String { place.path + "/node\(index)" }
    var clientData: String { place.path + "/client" }

    /// Starts or restarts a node. `swarm` defaults to the mesh's own.
    func start(
        _ index: Int, peer: PeerAddress? = nil, swarm other: String? = nil, _ extra: [String] = []
    ) throws {
        var arguments = [
            "node", "--listen", "127.0.0.1:0", "--swarm", other ?? swarm, "--data", data(index),
        ]
        // Nodes on one machine would otherwise mistake each other's CPU load for the owner's.
        if !extra.contains("--run") { arguments += ["--run", "always"] }
        if let peer { arguments += ["--peer", peer.description] }
        running[index] = try ChildProcess(
            path: program, arguments: arguments + extra, log: place.path + "/\(index).log")
    }

    /// Kills a node without notice to its peers.
    func kill(_ index: Int) {
        guard let node = running.removeValue(forKey: index) else { return }
        node.kill()
        node.wait()
    }

    /// A node's log so far.
    func log(_ index: Int) -> String {
        (try? FileBytes.read("\(place.path)/\(index).log"))
            .map { String(decoding: $0, as: UTF8.self) } ?? ""
    }

    func processID(_ index: Int) -> pid_t? { running[index]?.processID }

    /// Waits until a node has loaded layers.
    func waitForLayers(_ index: Int) throws {
        let end = SystemClock.now() + .seconds(30)
        while !log(index).contains(" ready ") {
            guard SystemClock.now() < end else {
                throw SystemError(code: ETIMEDOUT, call: log(index))
            }
            usleep(10_000)
        }
    }

    /// Waits until a node reports its listening address, and returns it.
    func address(_ index: Int) throws -> PeerAddress {
        let deadline = SystemClock.now() + .seconds(20)
        let directory = try DataDirectory(data(index))
        while SystemClock.now() < deadline {
            if let node = directory.runningNode(), node.processID == running[index]?.processID ?? -1
            {
                return node.address
            }
            usleep(5_000)
        }
        throw SystemError(code: ETIMEDOUT, call: "node \(index)")
    }

    /// Runs the program to completion.
    func run(_ arguments: [String]) throws -> Run {
        runCount += 1
        let log = place.path + "/run\(runCount).log"
        let status = try ChildProcess(path: program, arguments: arguments, log: log).wait()
        let output = (try? FileBytes.read(log)).map { String(decoding: $0, as: UTF8.self) } ?? ""
        return Run(code: (status >> 8) & 0xFF, output: output)
    }

    /// A command that runs in the background of a test.
    struct Running {
        let process: ChildProcess
        let log: String

        /// The output so far.
        var output: String {
            (try? FileBytes.read(log)).map { String(decoding: $0, as: UTF8.self) } ?? ""
        }

        func finish() -> Run {
            let status = process.wait()
            return Run(code: (status >> 8) & 0xFF, output: output)
        }
    }

    func begin(_ arguments: [String]) throws -> Running {
        runCount += 1
        let log = place.path + "/run\(runCount).log"
        return Running(
            process: try ChildProcess(path: program, arguments: arguments, log: log), log: log)
    }

    /// Starts `bored serve` on a free port and waits until it is listening.
    func serve(_ arguments: [String]) throws -> (server: Running, address: PeerAddress) {
        let server = try begin(["serve", "--json", "--listen", "127.0.0.1:0"] + arguments)
        let deadline = SystemClock.now() + .seconds(30)
        while SystemClock.now() < deadline {
            let place = server.output.split(separator: "http://").dropFirst().first
            if let place, let address = PeerAddress(String(place.prefix { $0 != "\"" })) {
                return (server, address)
            }
            usleep(10_000)
        }
        server.process.kill()
        throw SystemError(code: ETIMEDOUT, call: server.finish().output)
    }

    /// Runs a prompt on the mesh, or with `--alone` if no peer is given.
    func prompt(_ text: String, through peer: PeerAddress? = nil, _ extra: [String] = []) throws
        -> Run
    {
        let wait = extra.contains("--wait") ? [] : ["--wait", "30"]
        let way =
            peer.map { ["--peer", $0.description, "--swarm", swarm] + wait }
            ?? ["--alone"]
        return try run(
            ["prompt", text, "--json", "--data", clientData, "--max-tokens", "40"] + way + extra)
    }

    func health(of peer: PeerAddress, swarm other: String? = nil, _ extra: [String] = []) throws
        -> Run
    {
        let mesh = ["--peer", peer.description, "--swarm", other ?? swarm, "--data", clientData]
        return try run(["health", "--json"] + mesh + extra)
    }

    /// Polls `bored health` until `isWanted` holds, and returns the last result either way.
    func health(of peer: PeerAddress, _ extra: [String] = [], until isWanted: (Run) -> Bool) throws
        -> Run
    {
        let deadline = SystemClock.now() + .seconds(30)
        while true {
            let run = try health(of: peer, extra)
            if isWanted(run) || SystemClock.now() > deadline { return run }
            usleep(100_000)
        }
    }
}

extension PeerAddress {
    /// A loopback address where nothing listens: the port was free a moment ago.
    static func deserted() throws -> PeerAddress {
        try DatagramSocket(binding: PeerAddress(127, 0, 0, 1, port: 0)).address
    }
}
