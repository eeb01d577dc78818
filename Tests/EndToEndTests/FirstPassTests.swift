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
            """#, 0, #"{"file":"d/train-2.csv","line":2,"#, "rerank 2 texts", "read 2 examples")
        try check("embed d d/train-2.csv", 1, "given twice")
        try check("bored embed vectors --file d --output d/o", 1, "would become input")
        try check(#"printf 'text\na,b' > d/test.csv; embed d"#, 1, "Line 2 of d/test.csv")
        try check("bored train boredling --examples d --dry-run", 1, "d/test.csv would be trained")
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
