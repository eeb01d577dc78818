import JSON
import Primitives
import Tables
import TestFigures
import TestVectors
import Testing

/// Tests the reader on what other programs write, and on what goes wrong with it.
struct TableTests {
    private struct Vectors: Decodable {
        let rows: [[String: String]]
        let files: [String: String]
    }

    /// Each row as its line and JSON, or its line and problem.
    private func read(_ text: String, as name: String, partSize: Int = 1 << 16) throws -> [String] {
        try rows(Array(text.utf8), as: name, partSize: partSize).map { row in
            switch row.value {
            case .success(let value): "\(row.line) " + JSONText.of(value)
            case .failure(let problem):
                "\(row.line) " + problem.cause + (row.hidesOthers ? "!" : "")
            }
        }
    }

    private func rows(_ bytes: [UInt8], as name: String, partSize: Int) throws -> [TableRow] {
        var (rest, hints) = (bytes[...], TableReader.Hints())
        hints.knownColumns = ["text"]
        var table = try TableReader(name, hints: hints) {
            defer { rest = rest.dropFirst(partSize) }
            return Array(rest.prefix(partSize))
        }
        var rows: [TableRow] = []
        while let row = try table.next() { rows.append(row) }
        return rows
    }

    @Test(arguments: [("rating,title\n9.3,Up", true), ("ham,Hello\nspam,Win", false)])
    func `a header is noticed where none is expected`(text: String, isHeader: Bool) throws {
        var hints = TableReader.Hints()
        hints.hasHeader = false
        var table = try TableReader("t.csv", hints: hints, bytes: Array(text.utf8))
        _ = try table.next()
        #expect(try table.next()?.hidesOthers == isHeader)
    }

    @Test(.slow, arguments: [1, 7, 1 << 16])
    func `Python's files give its rows, wherever the window ends`(partSize: Int) throws {
        let vectors = try VectorFiles.load(Vectors.self, "tables.json")
        for (name, text) in vectors.files {
            // Blank lines use up the start of the file, which is read at once.
            let mark = text.unicodeScalars.first == "\u{FEFF}" ? 3 : 0
            let cut = name.hasSuffix("sv") ? Array(text.utf8).firstIndex(of: 0x0A) ?? 0 : mark
            var bytes = Array(text.utf8)
            bytes.insert(contentsOf: repeatElement(0x0A, count: 65_500), at: cut)
            let found = try rows(bytes, as: name, partSize: partSize).map { row in
                let object = try #require(try row.value.get().object)
                return Dictionary(
                    uniqueKeysWithValues: zip(object.keys, object.values.map { $0.string ?? "" }))
            }
            #expect(found == vectors.rows, "\(name)")
        }
    }

    @Test func `lines end in any way, and keep their numbers`() throws {
        #expect(try read(" a \r\n\r\nb\rc\n\n", as: "x.txt") == [#"1 "a""#, #"3 "b""#, #"4 "c""#])
    }

    @Test func `the headers that pandas writes hide no row`() throws {
        #expect(try read(",text\n1,text\n,text\n", as: "x.csv") == [#"2 {"1":"1","text":"text"}"#])
        #expect(try read(",0,1\n0,a,b\n", as: "x.csv") == [#"2 {"index":"0","0":"a","1":"b"}"#])
        #expect(
            try read(#"{"text":{"0":"a"}}"#, as: "x.json") == ["1 The table is stored by columns.!"]
        )
    }

    @Test func `values that share a line are numbered`() throws {
        func items(_ text: String) throws -> [Int?] {
            try rows(Array(text.utf8), as: "x.json", partSize: 64).map(\.item)
        }
        #expect(try items(#"["a", "b"]"#) == [1, 2] && items("[\n {},\n {}\n]") == [nil, nil])
    }

    @Test func `tables are read as people and spreadsheets write them`() throws {
        let expected = #"{"id":"1","text":"a, b"}"#
        let files = [
            ("x.csv", "sep=;\nid;text\n1;a, b\n;\n"),
            ("x.CSV.gz", "id, text\n1, \"a, b\" ,\nid,text\n"),
            ("x.txt", "id\ttext\n1\ta, b"), ("x", "id,text\n1,\"a, b\""),
        ]
        for (name, text) in files {
            #expect(try read(text, as: name).map { $0.dropFirst(2) } == [expected[...]], "\(text)")
        }
        #expect(try read("a, b\n1, x", as: "x.csv") == [#"2 {"a":"1","b":"x"}"#])
        #expect(try read("a,b\n1, x", as: "x.csv") == [#"2 {"a":"1","b":" x"}"#])
        #expect(try read(",text\n0,\n", as: "x.csv") == [#"2 {"1":"0","text":null}"#])
        #expect(try read("[\"a,]\", 1,\nnull]", as: "x.json") == [#"1 "a,]""#, "1 1", "2 null"])
        #expect(try read("Well, text\nis prose", as: "x").count == 1)
        #expect(try read("Plain text, really\nis prose", as: "x").count == 2)
    }

    @Test(arguments: [
        ("x.csv", "id,text\r\n1,a\r\n"), ("x.csv", "id,text\n1,a"), ("x.tsv", "id\ttext\n1\ta"),
        ("x.csv", "\"id\",\"text\"\n\"1\",\"a\""), ("x.csv", "sep=;\nid;text\n1;a"),
        ("x.csv", "text\na\n"), ("x.csv", "text\na"), ("x.txt", "a\n"), ("x", #"{"text":"a"}"#),
    ])
    func `files with byte order marks can be joined`(name: String, text: String) throws {
        func values(_ text: String) throws -> [JSONValue] {
            try rows(Array(text.utf8), as: name, partSize: 1 << 16).map { try $0.value.get() }
        }
        let (one, mark) = (try values(text), "\u{FEFF}")
        #expect(one.count == 1)
        #expect(try values(mark + mark + text + mark + text + mark + text) == one + one + one)
    }

    @Test(arguments: ["text,id", "ID,Text", "\u{FEFF}id,body"])
    func `a joined file with another header is refused`(header: String) throws {
        #expect(
            try read("id,text\n\(header)\na,1", as: "x.csv")
                == [
                    "2 The row looks like the header of a joined file, and differs from the first.!"
                ])
    }

    @Test func `rows and files that are passed over are counted and named`() throws {
        let files = [
            "a.csv": "n,s\n\n,\n1,a\nn,s\n", "b.csv": "n,s\n", "c.json": "\n\n \n{\"n\":\n\n2}\n",
        ]
        var table = try JoinedTable(files: files.keys.sorted()) { name throws(TableError) in
            try TableReader(name, hints: .init(), bytes: Array((files[name] ?? "").utf8))
        }
        while try table.next() != nil {}
        #expect(
            table.omissions.phrases == [
                "1 empty file: b.csv",
                "5 blank rows: line 2 of a.csv, line 3 of a.csv, line 1 of c.json, line 2 of "
                    + "c.json and 1 more", "1 repeated header: line 5 of a.csv",
            ])
    }

    @Test func `quotes in TSV that was not quoted stay text`() throws {
        let rows = try read("id\ttext\n1\t\"Hi\" she said\n2\t\"open\n3\tshut\"\n", as: "x.tsv")
        #expect(rows.count == 3 && rows[0].contains(#"\"Hi\" she"#) && rows[1].contains(#"\"open"#))
    }

    @Test func `a damaged row is named, and never read as something else`() throws {
        #expect(
            try read("a,b\n1,2,3\n1\n\"x\ny\",2\n\"open,2\n3,4\n", as: "x.csv") == [
                "2 The row has 3 cells, and the first has 2.",
                "3 The row has 1 cells, and the first has 2.", #"4 {"a":"x\ny","b":"2"}"#,
                "6 A quote is not closed.!",
            ])
        #expect(try read("a,a\n1,2\n", as: "x.csv") == ["1 Two columns are called 'a'.!"])
    }

    @Test(.slow) func `a row without an end is refused once it passes the limit`() throws {
        let letters = [UInt8](repeating: 0x61, count: 1 << 20)
        var readCount = 0
        var table = try TableReader("x.csv", hints: TableReader.Hints()) {
            readCount += 1 << 20
            return readCount == 1 << 20 ? Array("a\n\"".utf8) : letters
        }
        let row = try #require(try table.next())
        #expect(throws: RowProblem("The row is larger than 16 MiB.", "Split it into several.")) {
            try row.value.get()
        }
        #expect(try table.next() == nil && readCount < 3 * Limits.tableLineByteCount)
    }
}
