import JSON
import Primitives
import Tables

/// A fuzzer that reads mutated tables. The rows must not depend on the parts in which a file comes.
enum TableFuzz {
    private static let corpus = [
        "id,text\r\n1,\"a \"\"b\"\"\nc\"\r\n2, é\n", "sep=;\na;b\n;\"\"\n",
        "a\tb\n\"x\ty\"\t\"z\n1\t2\"\n",
        #"{"a": [1, {"b": "}\""}]}"# + "\n{\"a\": null}\n", "[\n {\"a\": 1},\n \"b\", 12\n]\n",
    ]

    /// Returns the faults that it finds.
    static func run(caseCount: Int, seed: UInt64) -> [String] {
        var random = SeededRandom(seed: seed)
        var files = Mutator(corpus: corpus.map { Array($0.utf8) }, random: random.split())
        var (rowCount, faults) = (0, [String]())
        for _ in 0..<caseCount {
            let (file, format) = (files.next(), TableFormat.allCases[random.below(4)])
            // The reader takes the first 64 KiB at once, and the file comes after them.
            let padded = Array("a,b".utf8) + repeatElement(0x0A, count: 1 << 16) + file
            let whole = rows(of: padded, format, partSize: .max)
            rowCount += whole.count
            if rows(of: padded, format, partSize: 1 + random.below(4)) != whole {
                faults.append("a table has two readings as \(format): \(hexadecimal(file))")
            }
            _ = rows(of: file, nil, partSize: .max)
        }
        report("tables", "\(caseCount) files (\(rowCount) rows)")
        return faults
    }

    private static func rows(of file: [UInt8], _ format: TableFormat?, partSize: Int) -> [String] {
        var (rest, rows) = (file[...], [String]())
        var table = try? TableReader("x", hints: .init(format: format)) {
            let part = rest.prefix(rest.startIndex == 0 ? max(partSize, 1 << 16) : partSize)
            rest = rest.dropFirst(part.count)
            return Array(part)
        }
        while let row = try? table?.next() {
            rows.append("\(row.line) \(row.hidesOthers) \(row.value.map { JSONText.of($0) })")
        }
        return rows
    }
}
