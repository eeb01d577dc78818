import JSON
import Platform
import Primitives
import TestGuests
import TestProcesses
import Testing

private let python = Guests.root + "/.build/python/bin"

/// Tests `bored embed`, `rerank` and `train` on the files that pyarrow writes and NumPy reads.
@Suite(
    .serialized, .built("bored"),
    .enabled(
        if: Files.byteCount(python + "/python3") != nil, "needs pyarrow and NumPy: make python"))
struct TableInputTests {
    private let mesh: ProcessMesh

    init() throws {
        mesh = try ProcessMesh(named: "tables")
        try mesh.importSequenceModels(into: [mesh.clientData], withReranker: true)
        let script = """
            import json, pyarrow as pa, pyarrow.csv, pyarrow.parquet
            texts = ['Zürich, "See"', "two\\nlines", "three"]
            table = pa.table({"_id": ["a", "b", "c"], "text": texts, "reply": ["x", "y", "z"]})
            times = pa.array([1, 2, None], pa.timestamp("ns"))
            pa.parquet.write_table(table.append_column("at", times), "t.parquet", row_group_size=2)
            with pa.output_stream("t.csv.gz") as file: pa.csv.write_csv(table, file)
            with pa.output_stream("t.jsonl.zst") as file:
                for row in table.to_pylist(): file.write(json.dumps(row).encode() + b"\\n")
            json.dump(texts, open("t.json", "w"))
            open("v.csv", "w").write("text,reply\\nfour,x\\nfive,y\\nsix,z\\n")
            """
        let made = try shell("python3 -c \"$3\"", script)
        try #require(made.code == 0, "\(made.output)")
    }

    private func shell(_ line: String, _ more: String...) throws -> TestProcess.Outcome {
        let start = """
            export BORED_DATA="$1" PATH="$2:$PATH"; cd "$1"; bored() { "$0" "$@"; }
            embed() { bored embed vectors --alone --file "$@"; }

            """
        return try TestProcess.shell(start + line, [mesh.program, mesh.clientData, python] + more)
    }

    @Test func `every format gives the same vectors, with their IDs`() throws {
        let check = """
            import json, numpy
            def rows(name): return [json.loads(line) for line in open(name)]
            vectors = numpy.load("1.npy")
            assert vectors.dtype == "float32" and len({row.tobytes() for row in vectors}) == 3
            for name in "2", "3", "4":
                assert (numpy.float32([row["embedding"] for row in rows(name)]) == vectors).all()
            for name in "1.rows.jsonl", "2", "3":
                assert [row["id"] for row in rows(name)] == ["a", "b", "c"]
            """
        let run = try shell(
            "embed t.parquet --output 1.npy && embed t.csv.gz --output 2 && embed t.jsonl.zst "
                + "--output 3 && embed t.json --output 4 && python3 -c \"$3\"", check)
        #expect(run.code == 0, "\(run.output)")
    }

    @Test(arguments: [
        (#"printf 'a,b\n1,2\n' > x.csv; embed x.csv --output o"#, "Its columns are 'a', 'b'"),
        (
            #"printf 'id,text\n1,a\n2,\n' > x.csv; embed x.csv --output o"#,
            "Line 3 of x.csv: The row has no text"
        ),
        (#"echo '{"lang": "en", "parts": ["a"]}' > x; embed x --output o"#, "does not show which"),
        ("embed t.csv.gz --column 2 --output o", "Use --column text"),
        ("head -c 40 t.csv.gz > x.gz; embed x.gz --output o", "cut off"),
        ("head -c 40 t.jsonl.zst > x.zst; embed x.zst --output o", "cut off"),
        ("head -c 400 t.parquet > x; embed x --output o", "Cannot read the Parquet file x"),
        (": > x.parquet; embed t.parquet x.parquet --output o", "x.parquet has 0 bytes"),
        ("PATH=/nowhere; embed t.parquet --output o", "pip install pyarrow"),
        ("embed t.json --output o.parquet", "End --output with .jsonl or .npy"),
        ("embed t.csv.gz", "is a table"),
        (#"printf '1\ta\n2\tb\n' > x.txt; embed x.txt --output o"#, "has tabs as a table does"),
        (#"printf ',0\n0,a\n' > x.csv; embed x.csv --column 2 --output o"#, "are 'index', '0'"),
    ])
    func `what is unclear or damaged is refused before any work`(line: String, words: String) throws
    {
        let run = try shell(line)
        #expect(run.code == 1 && run.output.contains(words), "\(run.output)")
        #expect(!Files.list(mesh.clientData).contains { $0 == "o" || $0.hasPrefix("o.") })
    }

    @Test func `a binary ID is kept`() throws {
        let script = """
            import pyarrow as pa, pyarrow.parquet
            pa.parquet.write_table(pa.table({"id": [bytes([255, 1])], "text": ["a"]}), "b.parquet")
            """
        let run = try shell("python3 -c \"$3\" && embed b.parquet --output o && cat o", script)
        #expect(run.output.contains(#""id":{"hex":"ff01"}"#), "\(run.output)")
    }

    @Test func `reranking carries lines and IDs through`() throws {
        let run = try shell(
            "bored rerank ranker --alone --query q --json --file - < t.csv.gz 2> /dev/null")
        let rows = try run.output.split(separator: "\n").map {
            try JSONValue(parsing: Array($0.utf8))
        }
        let places = rows.map { "\($0["id"]?.string ?? "") \($0["line"]?.integer ?? 0)" }
        #expect(places.sorted() == ["a 2", "b 3", "c 5"], "\(run.output)")
    }

    @Test func `training shows what it learns from named columns, and keeps its best adapter`()
        throws
    {
        let train =
            "bored train boredling --alone --examples t.parquet --column prompt=text "
            + "--column response=reply "
        let dry = try shell(train + "--dry-run --json")
        #expect(dry.code == 0 && dry.field("exampleCount") == "3", "\(dry.output)")
        #expect(
            dry.output.contains(#"Zürich, \"See\""#) && dry.output.contains("«x"), "\(dry.output)")
        let run = try shell(
            train + "--validation v.csv --steps 2 --output o "
                + "&& cmp o/adapter.gguf o/best/adapter.gguf")
        #expect(
            run.code == 0 && run.output.contains("3 held out") && run.output.contains("«x"),
            "\(run.output)")
    }

    @Test func `a run that makes an adapter worse keeps the one that it started from`() throws {
        let run = try shell(
            """
            train() {
                bored train boredling --alone --validation v.csv --column prompt=text \\
                    --column response=reply --learning-rate 0.005 "$@"
            }
            set -e
            printf 'text,reply\\nfour,Quite the opposite.\\nfive,Not that at all.\\n' > w.csv
            train --examples t.csv.gz --steps 12 --output a
            train --examples w.csv --steps 4 --output b --adapter a --json
            cmp a/adapter_model.safetensors b/best/adapter_model.safetensors
            """)
        #expect(run.code == 0 && run.output.contains(#""bestStep":0"#), "\(run.output)")
    }

    @Test func `a run continues from an adapter at the loss where that one ended`() throws {
        let run = try shell(
            """
            train() {
                bored train boredling --alone --examples t.csv.gz --validation v.csv --steps 2 \\
                    --column prompt=text --column response=reply "$@"
            }
            losses() { grep -v ',$' $1/loss.csv | cut -d, -f3 | tail -n +2; }
            set -e
            train --output a --rank 2 --targets q,down --learning-rate 0.005
            train --output b --adapter a
            test -n "$(losses b)" -a "$(losses a | tail -1)" = "$(losses b | head -1)"
            train --output b --adapter b/best || train --output c --adapter a --rank 4
            """)
        #expect(run.code == 64 && run.output.contains("--rank differs"), "\(run.output)")
        #expect(run.output.contains("another model or --adapter"))
    }
}
