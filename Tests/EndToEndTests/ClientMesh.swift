import Glibc
import Platform
import Primitives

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
    private var processes: [ChildProcess] = []
    private var peer: [String] = []
    private(set) var url = ""

    init() throws {
        program = try BuiltProgram("bored").path
        place = try TemporaryDirectory(prefix: "bored-clients")
        let log = place.path + "/ip.log"
        func call(_ words: [String]) -> Bool {
            (try? ChildProcess(path: Self.ip, arguments: words, log: log).wait()) == 0
        }
        isAlone =
            call(["netns", "add", machine]) && call(["-n", machine, "link", "set", "lo", "up"])
        var peer: [String] = []
        for node in ["first", "second"] {
            let own = ["node", "--listen", "127.0.0.1:0", "--run", "always", "--layers", "3"]
            try start(node, own + peer)
            peer = ["--peer", try word(after: " on ", in: node)]
        }
        let options = ["--json", "--listen", "127.0.0.1:0", "--wait", "5"]
        try start("serve", ["serve"] + options + peer)
        url = try word(after: "\"listening\":\"", in: "serve")
        for name in ["first", "second"] { _ = try word(after: " ready ", in: name) }
        self.peer = peer
    }

    deinit {
        for process in processes.reversed() { process.terminate() }
        usleep(500_000)
        for process in processes { process.kill() }
        for process in processes { process.wait() }
        if isAlone {
            let arguments = ["netns", "delete", machine]
            _ = try? ChildProcess(path: Self.ip, arguments: arguments, log: "/dev/null").wait()
        }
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
    func run(_ commands: [[String]]) throws -> [(code: Int32, output: String)] {
        let now = SystemClock.now().since(.origin).nanoseconds
        let names = commands.indices.map { "run\(now)-\($0)" }
        let running = try zip(commands, names).map { try begin($0, log: log($1)) }
        return zip(running, names).map { process, name in
            let status = process.wait()
            return ((status >> 8) & 0xFF, text(of: name))
        }
    }

    private func start(_ name: String, _ arguments: [String]) throws {
        let own = ["--swarm", machine, "--data", place.path + "/" + name]
        processes.append(try begin([program] + arguments + own, log: log(name)))
    }

    private func begin(_ words: [String], log: String) throws -> ChildProcess {
        let way = isAlone ? [Self.ip, "netns", "exec", machine] : ["/usr/bin/env"]
        return try ChildProcess(path: way[0], arguments: way.dropFirst() + words, log: log)
    }

    private func log(_ name: String) -> String { "\(place.path)/\(name).log" }

    private func text(of name: String) -> String {
        String(decoding: (try? FileBytes.read(log(name))) ?? [], as: UTF8.self)
    }

    /// The token after `words` in a process's output, up to a space, comma or quote.
    private func word(after words: String, in name: String) throws -> String {
        let end = SystemClock.now() + .seconds(30)
        while SystemClock.now() < end {
            let text = text(of: name)
            if let found = text.firstRange(of: words) {
                return String(text[found.upperBound...].prefix { !" ,\"\n".contains($0) })
            }
            usleep(10_000)
        }
        throw SystemError(code: ETIMEDOUT, call: text(of: name))
    }
}
