import Glibc
import Platform
import Primitives
import TestProcesses

/// Two nodes with half a model each, plus a gateway, in a loopback-only network namespace so that
/// clients can reach nothing else. Without permission to create a namespace, they run on the host.
/// The processes end when this object is released.
final class ClientMesh {
    /// The Python interpreter with the client packages, if `make python` has been run.
    static let python: String? = {
        let path = ".build/python/bin/python"
        return unsafe access(path, X_OK) == 0 ? path : nil
    }()

    private static let ip = "/usr/sbin/ip"
    private let place: TemporaryDirectory
    private let program: String
    private let machine = "bored-clients-\(getpid())"
    private let isAlone: Bool
    private var processes: [TestProcess] = []
    private var peer: [String] = []
    private(set) var url = ""

    init() throws {
        program = try BuiltProgram("bored").path
        place = try TemporaryDirectory(prefix: "bored-clients")
        func call(_ words: [String]) -> Bool { (try? TestProcess.run(Self.ip, words))?.code == 0 }
        isAlone =
            call(["netns", "add", machine]) && call(["-n", machine, "link", "set", "lo", "up"])
        var peer: [String] = []
        for node in ["first", "second"] {
            let own = ["node", "--listen", "127.0.0.1:0", "--run", "always", "--layers", "3"]
            peer = ["--peer", try word(after: " on ", of: start(node, own + peer))]
        }
        let options = ["--json", "--listen", "127.0.0.1:0", "--wait", "5"]
        url = try word(after: "\"listening\":\"", of: start("serve", ["serve"] + options + peer))
        for node in processes.prefix(2) { try node.wait(for: " ready ") }
        self.peer = peer
    }

    deinit {
        for process in processes { process.kill() }
        if isAlone { _ = try? TestProcess.run(Self.ip, ["netns", "delete", machine]) }
    }

    /// The response of `bored prompt`, as a JSON line.
    func prompt(_ text: String, _ extra: [String]) throws -> String {
        let data = ["--swarm", machine, "--data", place.path + "/prompt", "--wait", "30"]
        let run = try run([[program, "prompt", text, "--json"] + data + peer + extra])[0]
        guard run.code == 0, let line = run.output.split(separator: "\n").last else {
            throw SystemError(code: EIO, call: run.output)
        }
        return String(line)
    }

    /// Runs commands concurrently to completion.
    func run(_ commands: [[String]]) throws -> [TestProcess.Outcome] {
        try commands.map(begin).map { $0.finish() }
    }

    private func start(_ name: String, _ arguments: [String]) throws -> TestProcess {
        let own = ["--swarm", machine, "--data", place.path + "/" + name]
        let process = try begin([program] + arguments + own)
        processes.append(process)
        return process
    }

    private func begin(_ words: [String]) throws -> TestProcess {
        let way = isAlone ? [Self.ip, "netns", "exec", machine] : ["/usr/bin/env"]
        return try TestProcess(way[0], way.dropFirst() + words)
    }

    /// The token after `words` in a process's output, up to a space, comma or quote.
    private func word(after words: String, of process: TestProcess) throws -> String {
        try process.wait(for: words)
        let rest = process.output.split(separator: words).dropFirst().first ?? ""
        return String(rest.prefix { !" ,\"\n".contains($0) })
    }
}
