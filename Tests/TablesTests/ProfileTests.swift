import JSON
import Primitives
import Tables
import Testing

/// Tests what the first pass finds out about files.
struct ProfileTests {
    private func profile(_ files: [String: String]) throws -> TableProfile {
        var table = try JoinedTable(files: files.keys.sorted()) { name throws(TableError) in
            try TableReader(name, hints: .init(), bytes: Array((files[name] ?? "").utf8))
        }
        var profile = TableProfile()
        while let row = try table.next() { profile.add(row) }
        return profile
    }

    @Test(arguments: ["#N/A", "", "\u{2212}1"])
    func `the odd cell of a numeric column is found in any file`(cell: String) throws {
        let found = try profile(["a.csv": "n,s\n1,a b\n2e3,c d", "b.csv": "s,n\na b, 3\ne,\(cell)"])
        let odd = try #require(found["n"]?.oddCell)
        #expect(odd.text == cell && "\(odd.location)" == "line 3 of b.csv")
        let text = try #require(found["s"])
        #expect(text.oddCell == nil && text.isProse && text.distinctCount == 3)
    }

    @Test func `a missing field is an odd cell, and distinct values have a limit`() throws {
        let rows = [#"{"a":0}"#] + (0..<1_100).map { #"{"a":1,"b":\#($0)}"# } + [#"{"b":0}"#]
        let found = try profile(["a.json": rows.joined(separator: "\n")])
        #expect(found.columns.map { $0.oddCell?.location.line } == [1_102, 1])
        #expect(found.columns.map(\.distinctCount) == [2, Limits.columnDistinctCount])
    }

    @Test func `files must agree on their columns, except for optional fields`() throws {
        #expect(try profile(["a.json": #"{"a":1}"#, "b.json": #"{"a":1,"b":2}"#]).rowCount == 2)
        for (name, text) in [("b.csv", "a\n1"), ("b.json", #"{"a":1,"c":2}"#), ("b.txt", "Hi")] {
            let error = #expect(throws: TableError.self) {
                try profile(["a.csv": "a,b\n1,2", name: text])
            }
            #expect(error?.description.contains("but a.csv has the columns 'a', 'b'") == true)
        }
    }

    @Test func `a JSON row keeps its source, and a reader has its own limit`() throws {
        var hints = TableReader.Hints()
        hints.rowByteLimit = 14
        let text = "\u{FEFF} { \"a\": 1.50 }\t\r\n{\"a\": \"too long\"}"
        var table = try TableReader("x.json", hints: hints, bytes: Array(text.utf8))
        #expect(try table.next()?.source == Array(#"{ "a": 1.50 }"#.utf8))
        #expect(throws: RowProblem.self) { try table.next()?.value.get() }
    }

    @Test(arguments: [
        ("sku,description\nA1,\"Red, round\"\nA2,\"Two\nlines\"", true), ("a|b\nc|d", true),
        ("Name, Stars\nPine, 4\nOak, 5", true), ("Report\na;b\n1;c\n2;d\n3;e\n4;f", true),
        ("Hello, world\nBye, now", false), ("Pay 1,000 now\nOr 2,000 later", false),
        ("One,two\nThree\nFour", false), ("First,\nSecond,", false),
    ])
    func `a table under another name is told from prose`(text: String, isTable: Bool) throws {
        let table = try TableReader("x.txt", hints: .init(), bytes: Array(text.utf8))
        #expect(table.suspectedFormat == (isTable ? .csv : nil))
    }
}
