import Glibc
import JSON
import Platform
import Primitives
import Store
import TestGuests
import TestProcesses
import Testing

/// Tests `bored job run` with real processes, on one computer and on a mesh.
@Suite(
    .serialized, .built("bored"),
    .enabled(if: Guests.areAvailable, "needs the job sandbox and wasi-libc: make jobs"))
struct JobProcessTests {
    /// A guest that copies its input and appends its last argument. Its first argument makes it
    /// fail always (`fail`) or for odd indexes (`odd`), or loop forever from index 2 on (`loop`).
    static let echo = Result {
        try Guests.compile(
            """
            #include <string.h>
            #include <unistd.h>
            int main(int count, char **words) {
                char mode = words[1][0], *last = words[count - 1], part[4096];
                size_t length = strlen(last);
                if (mode == 'f' || (mode == 'o' && last[length - 1] % 2)) {
                    write(2, "\\033[31mbad luck\\n", 14);
                    return 3;
                }
                for (volatile int loops = mode == 'l' && last[0] >= '2'; loops;) {}
                for (ssize_t got; (got = read(0, part, sizeof part)) > 0;) write(1, part, got);
                write(1, last, length);
            }
            """)
    }
    private static let examples = Guests.root + "/Examples"

    private let mesh: ProcessMesh
    private let folder: String
    private let module: String
    private var output: String { folder + "/my results" }

    init() throws {
        mesh = try ProcessMesh(named: "job")
        folder = try DataDirectory(mesh.clientData).path
        module = folder + "/echo.wasm"
        try Files.write(try Self.echo.get(), to: module, isDurable: false)
    }

    private func job(_ options: [String], _ arguments: String..., way: [String] = ["--alone"])
        -> [String]
    {
        ["job", "run", module, "--output", output, "--data", folder] + way + options + ["--"]
            + arguments
    }

    private func write(_ text: String, to path: String) throws -> String {
        try Files.write(Array(text.utf8), to: path, isDurable: false)
        return path
    }

    private func results(in path: String? = nil) -> [String] {
        Files.list(path ?? output).filter { !$0.hasPrefix(".") }
    }

    private func text(_ index: Int) -> String? { Files.text("\(output)/\(index)") }

    private func lines(of output: String) -> [JSONValue] {
        output.split(separator: "\n").compactMap { try? JSONValue(parsing: Array($0.utf8)) }
    }

    @Test func `each index gets the input, and a second run does only what is missing`() throws {
        let input = ["--input", try write("in ", to: folder + "/input")]
        // Without a chosen mesh, the job stays on this computer.
        let first = try mesh.run(job(["--each", "1,10-11"] + input, "say", way: []))
        #expect(first.code == 0 && first.output.contains("no mesh was chosen"), "\(first.output)")
        #expect(results() == ["1", "10", "11"] && text(10) == "in 10")

        let second = try mesh.run(job(["--each", "9-11", "--json"] + input, "say"))
        #expect(lines(of: second.output).compactMap { $0["index"]?.integer } == [9])
        #expect(second.field("doneCount") == "3" && second.field("resumedCount") == "2")

        for (arguments, change) in [
            (job(["--each", "0"] + input, "shout"), "arguments"),
            (job(["--each", "0"], "say"), "input"), (job(["--steps", "1"] + input, "say"), "mode"),
        ] {
            let run = try mesh.run(arguments)
            #expect(run.code == 1 && run.output.contains("(different \(change))"), "\(run.output)")
        }
        #expect(results() == ["1", "10", "11", "9"])
    }

    @Test func `steps feed each other, and resume from the latest state`() throws {
        let input = ["--input", try write("a", to: folder + "/input")]
        #expect(try mesh.run(job(["--steps", "2"] + input, "x")).code == 0)
        try Files.remove(output + "/1")
        let run = try mesh.run(job(["--steps", "4"] + input, "x"))
        #expect(run.code == 0 && run.output.contains("4 of 4 steps done, 2 of them earlier"))
        #expect(results() == ["2", "3", "4"] && text(4) == "axxxx")
    }

    @Test func `a failing guest is shown, and a job that always fails stops early`() throws {
        let always = try mesh.run(job(["--each", "1-1000000000", "--threads", "1"], "fail"))
        #expect(always.code == 1 && always.output.contains("stopped early"), "\(always.output)")
        #expect(always.output.contains("task 1 exited with code 3\n  | "), "\(always.output)")
        #expect(always.output.contains("bad luck") && !always.output.contains("\u{1B}"))

        // A directory without results is free for the corrected command.
        let odd = try mesh.run(job(["--each", "0-2", "--json"], "odd"))
        let failure = lines(of: odd.output).first { $0["error"] != nil }
        #expect(failure?["index"]?.integer == 1 && failure?["exitCode"]?.integer == 3)
        #expect(odd.code == 1 && results() == ["0", "2"], "\(odd.output)")

        let starved = try mesh.run(job(["--each", "4", "--max-fuel", "10"], "odd"))
        #expect(starved.code == 1 && starved.output.contains("--max-fuel"), "\(starved.output)")
    }

    @Test func `mistakes are refused before anything is written`() throws {
        let source = try write("int main() {}", to: folder + "/echo.c")
        let base = ["job", "run", "--alone", "--data", folder, "--output", output]
        let mistakes: [([String], Int32, String)] = [
            ([source, "--each", "0"], 1, "WebAssembly"),
            ([module, "--each", "0", ":::", "a"], 64, "--each"),
            ([module, "--each", "0", "--steps", "2"], 64, "--each"),
            ([module, "--each", "0", "--max-memory", "9G"], 64, "--max-memory"),
            ([module, "--each", "0", "--input", folder + "/absent"], 1, "does not exist"),
        ]
        for (arguments, code, words) in mistakes {
            let run = try mesh.run(base + arguments)
            #expect(run.code == code && run.output.contains(words), "\(run.output)")
        }
        #expect(!Files.isDirectory(output))

        let bare = try tool(
            ["BORED_JOBS_RUNTIME=" + folder, mesh.program] + job(["--each=0"], "x"))
        #expect(bare.code == 1 && bare.output.contains("bored-jobs"), "\(bare.output)")

        try Files.remove(output + "/.bored-job")
        _ = try write("mine", to: output + "/7")
        let run = try mesh.run(job(["--each", "7"], "say"))
        #expect(run.code == 1 && run.output.contains("Use a different --output"))
        #expect(Files.list(output) == ["7"] && text(7) == "mine")
    }

    @Test func `a running job owns its directory, has a map, and stops on SIGTERM`() throws {
        let (server, address) = try mesh.serve(["--alone", "--data", folder])
        defer {
            server.kill()
            _ = server.finish()
        }
        let token = Files.text(folder + "/owner-token-127.0.0.1-\(address.port)") ?? ""
        func maps() throws -> [String]? {
            try HTTPExchange("GET", "/mesh/jobs", at: address, headers: ["X-Owner-Token: " + token])
                .json()["jobs"]?.array?.compactMap { $0["cells"]?.string }
        }
        #expect(try HTTPExchange("GET", "/mesh/jobs", at: address).status == 403)
        let arguments = job(["--each", "0-5", "--threads", "1", "--max-fuel", "5e12"], "loop")

        let killed = try mesh.begin(arguments)
        try killed.wait(within: .minutes(5)) { try maps() == ["00>>.."] }
        let rival = try mesh.run(arguments)
        killed.kill()
        _ = killed.finish()
        #expect(rival.code == 1 && rival.output.contains("Another bored job run"))

        let resumed = try mesh.begin(arguments)
        try resumed.wait(within: .minutes(5)) { try maps() == ["==>>.."] }
        resumed.send(SIGTERM)
        let run = resumed.finish()
        #expect(run.code == 130 && run.output.contains("same command"), "\(run.output)")
        #expect(try maps() == [] && results() == ["0", "1"])
    }

    @Test(.asRoot(if: InstalledService.canBeMade, "util-linux"))
    func `a full disk ends the job and leaves no partial result`() throws {
        try Files.makeDirectory(output)
        let input = try write(String(repeating: "x", count: 200_000), to: folder + "/input")
        let script = #"mount -t tmpfs -o size=128k none "$0" && "$@"; echo "$?" $(ls -A "$0")"#
        let run = try tool(
            ["unshare", "--mount", "sh", "-c", script, output, mesh.program]
                + job(["--each", "0", "--input", input], "say"))
        #expect(run.output.contains("is full") && run.output.hasSuffix("\n1 .bored-job\n"))
    }

    @Test func `each example makes its picture with one command`() throws {
        let examples = [
            ("PathTracer/render.py", ["--width", "9", "--height", "5", "--tile", "6"], "PNG"),
            ("Ising/sweep.py", ["--size", "8", "--sweeps", "9", "--points", "2"], "svg"),
        ]
        for (script, options, format) in examples {
            let picture = folder + "/picture." + format
            let run = try tool(
                ["BORED=" + mesh.program, "python3", "-B", Self.examples + "/" + script]
                    + ["--output", picture, "--alone", "--data", folder] + options)
            try #require(run.code == 0, "\(run.output)")
            #expect(try FileBytes.read(picture).dropFirst().starts(with: format.utf8))
        }
    }

    @Test func `a picture is the same alone and on a mesh whose nodes fail or lie`() throws {
        let source = try FileBytes.read(Self.examples + "/PathTracer/render.c")
        let renderer = try Guests.compile(String(decoding: source, as: UTF8.self))
        try Files.write(renderer, to: module, isDurable: false)
        func render(_ way: [String]) -> [String] {
            job(["--each", "0-17", "--json"], "48", "24", "2", "8", way: way)
        }
        func picture() throws -> [[UInt8]] {
            try (0..<18).map { try FileBytes.read("\(output)/\($0)") }
        }
        #expect(try mesh.run(render(["--alone"])).code == 0)
        let expected = try picture()
        #expect(Set(expected).count == 18 && expected.allSatisfy { $0.count == 3 * 8 * 8 })
        for name in results() { try Files.remove(output + "/" + name) }

        try mesh.start(0)
        let peer = try mesh.address(0)
        let way = ["--peer", peer.description, "--swarm", mesh.swarm, "--wait"]
        let refused = try mesh.run(render(way + ["1"]))
        #expect(refused.code == 1 && refused.output.contains("--jobs"), "\(refused.output)")
        #expect(results().isEmpty)

        for index in 1...5 {
            try mesh.start(index, peer: peer, ["--jobs", "any", "--threads", "1"])
        }
        for index in 1...5 { _ = try mesh.address(index) }
        let paused = try #require(mesh.processID(2))
        let first = try mesh.begin(render(way + ["300"]))
        try first.wait(within: .minutes(5)) { results().count >= 2 }
        mesh.kill(1)
        kill(paused, SIGSTOP)
        try first.wait(within: .minutes(5)) { results().count >= 7 }
        kill(paused, SIGCONT)
        try first.wait(within: .minutes(5)) { results().count >= 10 }
        first.kill()
        let (before, kept) = (lines(of: first.finish().output), results())

        let second = try mesh.run(render(way + ["300"]))
        try #require(second.code == 0, "\(second.output)")
        #expect(try picture() == expected)
        let after = lines(of: second.output)
        let repeated = after.compactMap { $0["index"]?.integer }.filter { kept.contains("\($0)") }
        #expect(repeated.isEmpty && second.field("resumedCount") == "\(kept.count)")
        let bystander = try #require(try DataDirectory(mesh.data(0)).runningNode()).id
        #expect(!(before + after).contains { $0["worker"]?.string == bystander.short })

        let verdict = try mesh.convictLiar(through: peer) { _ in
            for name in results() { try Files.remove(output + "/" + name) }
            let run = try mesh.run(render(way + ["300", "--check", "twice"]))
            #expect(try run.code == 0 && picture() == expected, "\(run.output)")
        }
        #expect(verdict == "lied")
    }

    /// Runs a program through env(1) to completion.
    private func tool(_ words: [String]) throws -> TestProcess.Outcome {
        try TestProcess.run("/usr/bin/env", words)
    }
}
