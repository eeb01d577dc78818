import TestProcesses
import Testing

/// Tests how `bored embed`, `rerank` and `train` understand their input, and run as jobs.
@Suite(.serialized, .built("bored")) struct FirstPassTests {
    private let mesh: ProcessMesh

    init() throws {
        mesh = try ProcessMesh(named: "first-pass")
        try mesh.importSequenceModels(into: [mesh.clientData])
    }

    private func check(_ script: String, _ code: Int32, _ parts: String...) throws {
        let start = """
            embed() { bored embed vectors --output o --file "$@"; }
            rerank() { bored rerank ranker --query q --file "$@"; }
            rm -f o; set -e

            """
        let run = try mesh.runAlone(start + script)
        #expect(
            run.code == code && parts.allSatisfy(run.output.contains), "\(script)\n\(run.output)")
    }

    @Test func `the values decide which column has the text`() throws {
        for (header, first, second, code, words) in [
            ("chunk,x", "0", "1", 0, "(line 2 of a.csv):\n  | Pines grow on sand"),
            ("document,x", "a.pdf", "a.pdf", 1, "'x', which varies more"),
            ("document,x", "a.pdf", "b.pdf", 1, "'x', which is much longer"),
            ("text,x", "Pine", "Oak", 0, "| Pine\n"),
            ("Report,\nn,x", "1", "2", 1, "does not show which"),
            ("id,word,x", "1,Pine", "2,Oak", 1, "does not show which"),
        ] {
            _ = try mesh.clientFile(
                "a.csv", "\(header)\n\(first),Pines grow on sand\n\(second),Oaks are bare in winter"
            )
            try check("embed a.csv --dry-run; test ! -e o -a ! -e o.progress", Int32(code), words)
        }
    }

    @Test func `any ID is carried through, also if the first row has none`() throws {
        let ids = ["null", "1.0", #"{"$oid":"a"}"#, "18446744073709551557"]
        let rows = [#"{"text":"a"}"#] + ids.map { #"{"id":\#($0),"title":"t","text":"a"}"# }
        _ = try mesh.clientFile("a.json", rows.joined(separator: "\n"))
        try check(
            "embed a.json --column title --column text; cut -d, -f2 o", 0,
            (["null"] + ids).map { "\"id\":\($0)\n" }.joined())
        try check("embed a.json --id-column ''; cat o", 0, #"{"line":2,"embedding""#)
    }

    @Test func `files and directories are one table`() throws {
        try check(
            #"""
            mkdir d; for n in 2 10; do printf 'text\nPart %s\n' $n > d/train-$n.csv; done
            for name in _SUCCESS .hidden README.md; do echo Hi > d/$name; done
            embed d; bored embed --output p --file d/train-2.csv d/train-10.csv vectors
            cmp o p; head -n 1 o; rerank d --dry-run
            bored train boredling --examples d/train-2.csv --examples d/train-10.csv --dry-run
            """#, 0, #"{"file":"d/train-2.csv","line":2,"#, "rerank 2 texts", "read 2 examples",
            "2 files: d/README.md, d/_SUCCESS)", "1 hidden file: d/.hidden)")
        try check("embed d d/train-2.csv", 1, "given twice")
        try check("bored embed vectors --file d --output d/o", 1, "would become input")
        try check(#"printf 'text\na,b' > d/test.csv; embed d"#, 1, "Line 2 of d/test.csv")
        try check("bored train boredling --examples d --dry-run", 1, "d/test.csv would be trained")
    }

    @Test func `pages are kept among documents, and left out beside a table of any name`() throws {
        try check(
            #"""
            mkdir -p m/a m/_build t; echo One > m/a/use.rst; ln -s a/use.rst m/README.rst
            for name in a/README.md _index.md _config.yml LICENSE; do echo Two > m/$name; done
            : > m/z.rst; embed m --dry-run; bored train boredling --examples m --dry-run
            """#, 0, "embed 3 texts", "read 3 examples", "1 directory: m/_build)",
            "3 files: m/LICENSE, m/README.rst, m/_config.yml)", "1 empty file: m/z.rst)")
        try check("echo Card > t/README.md; embed t", 1, "1 file: t/README.md. Name any")
        try check(
            #"echo '{"text": "a"}' > t/part-0; embed t --dry-run"#, 0, "embed 1 text.",
            "(leaving out 1 file: t/README.md)")
    }

    @Test func `a training run that began without the pages says how to resume it`() throws {
        try check(
            #"""
            train() { bored train boredling --examples m --output t --steps 1; }
            mkdir m; echo One > m/a.md; train; echo Two > m/README.md; train
            """#, 1, "Releases before 0.3.0 left out m/README.md. To resume")
    }

    @Test func `every command names the columns and rows that it leaves out`() throws {
        try check(
            #"""
            printf '\357\273\277text,reply,n\nPines,a,1\n\n' | gzip > a.gz; cat a.gz a.gz > j.csv.gz
            echo ,b,2 | gzip >> j.csv.gz; rerank j.csv.gz --skip-bad-lines --dry-run
            """#, 0, "rerank 2 texts", "2 unused columns: 'reply', 'n')",
            "1 repeated header: line 4 of j.csv.gz)", "2 blank rows: line 3 of",
            "1 bad row: line 7 of")
        try check(
            "bored train boredling --examples j.csv.gz --column prompt=text --column "
                + "response=reply --skip-bad-lines --dry-run", 0, "1 unused column: 'n')",
            "1 repeated header", "1 bad row: line 7 of")
        try check(
            "mkdir b; echo > b/a.jsonl; : > b/_x.jsonl; bored batch b --dry-run", 1,
            "1 file: b/_x.jsonl)", "1 empty file: b/a.jsonl)")
    }

    @Test func `a ranking's cells stay in place`() throws {
        _ = try mesh.clientFile("a", #"{"id":"a\nb","text":"=1\t+1"} {"id":-5,"text":"- item"}"#)
        try check("cat a | rerank -", 0, "\ta b\t'=1 +1\n", "\t-5\t- item\n")
    }

    @Test func `each command can be detached, listed, followed and canceled`() throws {
        try check(
            """
            printf 'Pines\\nOaks\\n' > a; rerank a > expected
            embed a --detach; bored job follow 1; test -s o
            rerank a --detach; bored job follow 2 | cmp - expected
            bored train boredling --examples a --output t --steps 100000 --detach
            bored job cancel 3; bored job list | tr -s ' '
            """, 0, "done embedding vectors 2 of 2", "done reranking ranker 2 of 2",
            "canceled training")
    }
}

extension ProcessMesh {
    /// Runs a shell script in the client's data directory, where `bored` uses no network.
    func runAlone(_ script: String) throws -> TestProcess.Outcome {
        let start = """
            export BORED_DATA="$1" BORED_ALONE=1 BORED_THREADS=1; cd "$1"; bored() { "$0" "$@"; }

            """
        return try TestProcess.shell(start + script, [program, clientData])
    }
}
