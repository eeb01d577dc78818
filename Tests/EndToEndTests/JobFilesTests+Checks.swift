import Platform
import TestProcesses
import Testing

/// The checks before a job's first task, and what becomes of its failures.
extension JobFilesTests {
    @Test func `names without a value, shared columns and odd cells stop a job`() throws {
        let cells = ["#N/A", "", "NA", "\u{2212}2", "(2)", "2-", "2 %"].map {
            ("a,b\n1,x\n\($0),y\n3,z", "{a} :::: t.csv", "Line 3 of t.csv")
        }
        for (table, line, words) in cells + [
            ("a\tb\n1\t2", "{a} :::: t.txt", "ends in .csv"),
            ("", "--each 1 -- -s{seed}", "--literal '{seed}'"),
            ("", "--steps 2 out{step:03d}", "no value {step:03d}"),
            ("", "--steps 2 -- --step {}", "--literal '{}'"),
            ("", "--env 'A=f({})'", "Give values after :::"),
            ("", "--steps 2 --input {/.}.txt", "no value {/.}"),
            ("", "--each 1 'f({%})'", "no value {%}"),
            ("", "--each 1 'a{= if ($_) { skip() } =}'", "no value {= if"),
            ("", "{%.txt} ::: a.txt", "no value {%.txt}"),
            ("", #"'{"seed": {seed}}' ::: 1"#, "no value {seed}"),
            ("a,b_c\n1,2", "{a} 'f({b-c})' :::: t.csv", "no value {b-c}"),
            ("a,b\n1,2", "{a} :::: t.csv t.csv", "Several tables have the column 'a'"),
            ("a,b\n1,x\n#2,y\n3,z", "{b} :::: t.csv", "'#2'"),
            ("\u{1B}]0;x", "--input {} :::: t.txt", "^[]0;x does not exist"),
        ] {
            for name in ["t.csv", "t.txt"] { try write(table, to: name) }
            let run = try shell("run --output none " + line)
            #expect(run.code == 1 && run.output.contains(words), "\(line): \(run.output)")
        }
        #expect(!Files.isDirectory(folder + "/none"))
        #expect(try shell("run --each 1 --output out/{}").output.contains("one directory for all"))
    }

    @Test func `scripts, literals and words among numbers reach the program`() throws {
        let scripts = [
            #"{"a":{"b":1}}"#, "{print $1}", "NR>1{print}", "[0-9]{3}", "a{2,}", #"\p{L}"#,
            "x${HOME}", "{{name}}", "map({id})", "{a:1}",
        ]
        let line = scripts.map { "'\($0)'" }.joined(separator: " ")
        #expect(try results("--each 1 " + line) == [(scripts + ["1"]).map { "[\($0)]" }.joined()])
        #expect(
            try results("--literal {id} --literal {} {id} {} {1} ::: a", in: "b") == [
                "[{id}][{}][a]"
            ])
        try write("a,unused\n1,1\n2,#N/A\n3,3\nauto,4\nNA,5", to: "t.csv")
        #expect(
            try results("--literal NA {a} :::: t.csv ::::+ t.csv", in: "c").suffix(2) == [
                "[auto]", "[NA]",
            ])
    }

    @Test func `empty braces stay in JSON or a script if there are no values`() throws {
        #expect(
            try results(#"--steps 1 '{"a":{}}' '[{}]' 'BEGIN{} {print $1}' 'x${1}'"#)
                == [#"[{"a":{}}][[{}]][BEGIN{} {print $1}][x${1}]"#])
        #expect(try results("--literal {} {}", in: "b") == ["[{}]"])
    }

    @Test func `a job names the files, columns and rows that it leaves out`() throws {
        try Files.makeDirectory(folder + "/shards")
        try write("a,b\n1,x\n,\n2,y", to: "shards/t.csv")
        try write("Card", to: "shards/README.md")
        let run = try shell("run --dry-run {a} :::: shards ::: 1 2")
        for part in ["file: shards/README.md", "column: 'b'", "list: {3}", "row: line 3 of"] {
            #expect(run.code == 0 && run.output.contains(part), "\(run.output)")
        }
    }

    @Test func `a dry run shows the first task of a directory of shards`() throws {
        try Files.makeDirectory(folder + "/shards")
        try write("a,b\n1,x y", to: "shards/part-2.csv")
        try write("b,a\nz,2", to: "shards/part-10.csv")
        let run = try shell("run --dry-run --output out {a} {b} :::: shards")
        #expect(
            run.output.contains("| guest.wasm 1 'x y'\n(would run 2 of 2 tasks"), "\(run.output)")
        #expect(run.code == 0 && !Files.isDirectory(folder + "/out"))
        #expect(try results("{a} {b} :::: shards") == ["[1][x y]", "[2][z]"])
        let inside = try shell("run --output shards/out {a} {b} :::: shards")
        #expect(inside.code == 1 && inside.output.contains("would become input"))
    }

    @Test func `a failed task's output is shown and kept until it succeeds`() throws {
        let run = try shell("run --output out why '?2' ::: 1 2")
        #expect(run.code == 1 && run.output.contains("code 2\n  | [why]"), "\(run.output)")
        #expect(text("out/.failed/1") == "[why]" && text("out/1") == nil)
        #expect(try results("why '?2' ::: 3 2").count == 2 && text("out/.failed/1") == nil)
    }

    @Test func `a node reports denied memory too`() throws {
        try mesh.start(1, ["--jobs", "any", "--threads", "1"])
        let run = try shell(
            "job run guest.wasm --peer \(mesh.address(1)) --swarm \(mesh.swarm) "
                + "--output out ::: +1 +300"
        )
        #expect(run.code == 1 && run.output.contains("raise --max-memory"), "\(run.output)")
        #expect(text("out/1") == "got" && text("out/2") == nil)
    }

    @Test func `a task that was denied memory fails unless that is allowed`() throws {
        let run = try shell("run --output out ::: +1 +300")
        #expect(run.code == 1 && run.output.contains("raise --max-memory"), "\(run.output)")
        #expect(try results("--allow-denied-memory ::: +1 +300") == ["got", "denied"])
        #expect(
            try results("--allow-denied-memory --max-memory 400M ::: +1 +300") == ["got", "got"])
    }
}
