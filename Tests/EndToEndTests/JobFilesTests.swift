import Glibc
import JSON
import Platform
import Primitives
import Store
import TestGuests
import TestProcesses
import Testing

/// Tests the files, the parameters and the detaching of `bored job run`, with real processes.
@Suite(
    .serialized, .built("bored"),
    .enabled(if: Guests.areAvailable, "needs the job sandbox and wasi-libc: make jobs"))
struct JobFilesTests {
    /// A guest that prints each argument, or for `<PATH` that file. `>PATH` appends to a file, `$`
    /// prints a variable, `!` writes a warning, `?N` fails below N, and `~` loops forever. `*`
    /// prints a random number and the time, and `+N` whether it got N MiB.
    private static let guest = Result {
        try Guests.compile(
            """
            #include <stdio.h>
            #include <stdlib.h>
            #include <time.h>
            int main(int count, char **words) {
                for (int index = 1; index < count; index++) {
                    char kind = words[index][0], *rest = words[index] + 1;
                    FILE *file = kind == '<' ? fopen(rest, "r") : 0;
                    if (kind == '>') file = fopen(rest, "a");
                    for (int c; kind == '<' && file && (c = getc(file)) != EOF;) putchar(c);
                    if (kind == '>' && file) fputs("+", file), fclose(file);
                    if (kind == '$') printf("%s", getenv(rest));
                    if (kind == '*') printf("%u %lld", arc4random(), time(0));
                    void *volatile block = kind == '+' ? malloc(atoi(rest) << 20) : 0;
                    if (kind == '+') printf(block ? "got" : "denied");
                    if (kind == '!') fputs(rest, stderr);
                    if (kind == '?' && atoi(words[count - 1]) < atoi(rest)) return 2;
                    for (volatile int loops = kind == '~'; loops;) {}
                    if (kind > '?' || (kind >= '0' && kind <= '9')) printf("[%s]", words[index]);
                }
            }
            """)
    }

    let mesh: ProcessMesh
    let folder: String

    init() throws {
        mesh = try ProcessMesh(named: "job-files")
        folder = try DataDirectory(mesh.clientData).path + "/work"
        try Files.makeDirectory(folder + "/data")
        try Files.write(try Self.guest.get(), to: folder + "/guest.wasm", isDurable: false)
        for name in ["a", "b"] { try write(name.uppercased(), to: "data/\(name).txt") }
    }

    func write(_ text: String, to name: String) throws {
        try Files.write(Array(text.utf8), to: folder + "/" + name, isDurable: false)
    }

    func text(_ name: String) -> String? { Files.text(folder + "/" + name) }

    /// Runs a line of shell in the job's directory, in which `run` starts a job there.
    func shell(_ line: String) throws -> TestProcess.Outcome {
        let functions = """
            export BORED_DATA="$1"; cd "$1/work"; job() { "$0" job "$@"; }
            run() { job run guest.wasm --alone --threads 1 "$@"; }

            """
        return try TestProcess.shell(functions + line, [mesh.program, Files.parent(of: folder)])
    }

    func results(_ line: String, in output: String = "out") throws -> [String] {
        let run = try shell("run --output \(output) " + line)
        try #require(run.code == 0, "\(run.output)")
        return Files.list(folder + "/" + output).filter { Int($0) != nil }.compactMap {
            text("\(output)/\($0)")
        }
    }

    /// GNU parallel gives its commands these arguments.
    @Test func `lists, files and tables of values become tasks`() throws {
        #expect(
            try results("x ::: a b ::: 1 2") == [
                "[x][a][1]", "[x][a][2]", "[x][b][1]", "[x][b][2]",
            ])
        #expect(text("out/.tasks.jsonl")?.hasSuffix(#"{"index":4,"values":["b","2"]}"#) == true)
        #expect(
            try results("'t={2}' 'n{#}' '{1}' ::: a b :::+ 1 2", in: "linked") == [
                "[t=1][n1][a]", "[t=2][n2][b]",
            ])
        try write("d/e.f.g\r\n", to: "lines")
        #expect(
            try results("'{.}' '{/}' '{//}' '{/.}' :::: lines", in: "paths") == [
                "[d/e.f][e.f.g][d][e.f]"
            ])
        try write("size;name;\n8;\"x y\";\n", to: "table.csv")
        #expect(
            try results("--env 'N={size}' '{name}' '$N' :::: table.csv", in: "named") == ["[x y]8"])
        try write(#"{"seed": 12345678901234567890}"#, to: "seeds.jsonl")
        #expect(try results("once", in: "single") == ["[once]"])
        #expect(try results("--each 7 'n{}' last", in: "each") == ["[n7][last]"])
        for (line, words) in [
            ("'{3}' ::: a", "no value {3}"), ("::: a b :::+ 1", "equally long"),
            ("'{%}' ::: a", "no value {%}"), ("'{size:.2f}' :::: table.csv", "no value {size:.2f}"),
            ("'{seed}' :::: seeds.jsonl", "Write it as a string"),
            (":::: table.csv", "{size} {name}"),
            ("--file {} ::: data/a.txt data/c.txt", "data/c.txt does not"),
        ] {
            let run = try shell("run --output none " + line)
            #expect(run.code == 1 && run.output.contains(words), "\(run.output)")
        }
        let piped = try shell("mkfifo pipe; exec 3<> pipe; echo 1 >&3; run --output none < pipe")
        #expect(piped.code == 64 && piped.output.contains("--input -"), "\(piped.output)")
        #expect(!Files.isDirectory(folder + "/none"))
    }

    @Test func `values that would reach a program as something else stop the job`() throws {
        for (table, line, words) in [
            ("a.fq,b.fq\nc.fq,d.fq", "'{1}' '{2}' :::: t.csv", "first row must name"),
            ("a;b\n0,5;1", "'{a}' :::: t.csv", "decimal point"),
            ("a,b\n\"1,000.5\",1", "'{a}' :::: t.csv", "decimal point"),
            ("a,b\nx,1\ny,2\nTotal,3", "'{a}' :::: t.csv", "totals"),
            ("a,b\nK,s\n1,2\n3,4", "'{a}' :::: t.csv", "units"),
            ("a\n\nb", ":::: t.txt :::+ 1 2", "Line 2 of t.txt"), ("a", "< t.txt", "--input -"),
            ("", "-- ::: 1 --alone", "--alone would be"), ("", "--each 1-10,000", "thousands"),
            ("", "--each 08-11 'f{}'", "leading zeros"),
        ] {
            for name in ["t.csv", "t.txt"] { try write(table, to: name) }
            let run = try shell("run --output none " + line)
            #expect(run.code != 0 && run.output.contains(words), "\(line): \(run.output)")
        }
        #expect(try results(#"::: "$(seq 2)""#) == ["[1]", "[2]"])
        #expect(try results(":::: - < data/a.txt", in: "redirected") == ["[A]"])
        try write(#"{"x": -Infinity}"#, to: "t.jsonl")
        #expect(try results("'x{x}' :::: t.jsonl", in: "infinite") == ["[x-inf]"])
    }

    @Test func `tasks get their files, and leave files and warnings`() throws {
        let line =
            "--file {} --file all=data/b.txt '<{}' '<all' '>made/../{/}' '>{/}' '!hm' "
            + "::: data/*.txt"
        #expect(try results(line) == ["AB", "BB"])
        #expect(text("out/2.files/b.txt") == "+" && text("out/.stderr/2") == "hm")
        try write("changed", to: "data/a.txt")
        #expect(try results(line) == ["changedB", "BB"])
        try write("shared", to: "data/b.txt")
        #expect(try shell("run --output out " + line).output.contains("(different files)"))
    }

    @Test func `a file that was not given stops the job, although the program carries on`() throws {
        try write("1", to: "log")
        let forgotten = [("<data/a.txt", "data/a.txt"), (">data/new", "data"), (">log", "log")]
        for (word, path) in forgotten {
            let run = try shell("run --output out '\(word)'")
            #expect(run.code == 1 && run.output.contains("Add --file \(path)\n"), "\(run.output)")
        }
        #expect(text("out/1") == nil)
    }

    @Test func `steps pass their files on, also after a pause`() throws {
        _ = try results("--steps 2 '>count'")
        #expect(try results("--steps 3 '>count'").count == 3 && text("out/3.files/count") == "+++")
    }

    @Test func `a sweep gets past the failures at its start`() throws {
        let run = try shell("run --output out --each 1-40 '?30'")
        #expect(
            run.code == 1 && run.output.contains("11 of 40 tasks done; 29 failed"), "\(run.output)")
    }

    @Test func `a job that an older release began resumes without files or replacements`() throws {
        _ = try results("--each 1 '>made' 'x{}' 'y{}'")
        let record = try #require(text("out/.bored-job"))
        try write(record.replacing("each 2", with: "each"), to: "out/.bored-job")
        #expect(try results("--each 1-2 '>made' 'x{}' 'y{}'") == ["[x1][y1]", "[x{}][y{}][2]"])
        #expect(!Files.isDirectory(folder + "/out/2.files"))
    }

    @Test func `a detached job is listed, canceled and followed`() throws {
        let mistake = try shell("run --detach --output out --file absent")
        #expect(mistake.code == 1 && mistake.output.contains("absent does not exist"))
        let started = try shell("run --detach --max-fuel 5e12 --output out {} ::: fine '~'")
        try #require(started.output.contains("Job 1 runs"), "\(started.output)")
        defer { _ = try? shell("job cancel 1") }
        try eventually(within: .minutes(5)) { try shell("job list").output.contains("1 of 2") }
        #expect(try shell("job list --json").field("state") == #""running""#)
        #expect(
            try shell("job cancel 1 --json").field("state") == #""canceled""#
                && text("out/1") == "[fine]")
        let followed = try shell("job follow 1")
        #expect(
            followed.code == 130 && followed.output.contains("1 of 2 tasks done"),
            "\(followed.output)")
        let failed = try shell("run --detach --output other '?9' > /dev/null; job follow 2")
        #expect(
            failed.code == 1 && failed.output.contains("exited with code 2"), "\(failed.output)")
        let states = try shell("job list").output.split(separator: "\n").map {
            $0.split(separator: " ")[1]
        }
        #expect(states == ["state", "canceled", "failed"])
        let json = try shell("job follow 2 --json")
        #expect(json.code == 1 && json.output.contains(#"{"message":"task 1 exited with code 2"}"#))
        #expect(json.field("kind") == #""program""# && json.field("state") == #""failed""#)
    }
}
