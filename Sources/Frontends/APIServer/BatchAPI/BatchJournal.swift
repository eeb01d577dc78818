import Database
import Gateway
import JSON
import Platform
import Primitives
import TaskRunning
import Wire

/// The results of a server's batch while it runs. Each is saved together with what it costs, so the
/// totals to bill can be recomputed after any crash.
final class BatchJournal {
    private static let migrations = [
        """
        CREATE TABLE models (name TEXT PRIMARY KEY, meant TEXT NOT NULL, digest TEXT NOT NULL);
        CREATE TABLE results (
            number INTEGER PRIMARY KEY, is_good INTEGER NOT NULL, day INTEGER NOT NULL,
            model TEXT NOT NULL, input_tokens INTEGER NOT NULL, output_tokens INTEGER NOT NULL,
            reasoning_tokens INTEGER NOT NULL, line BLOB NOT NULL
        );
        """
    ]

    private let database: Database
    private let batch: StoredBatch
    /// The positions of the requests that have a result.
    private(set) var numbers: Set<Int> = []
    private(set) var goodCount = 0
    private(set) var totals: [UsageRow.Key: ServedTokens] = [:]
    private var reasoningCount = 0

    init(of batch: StoredBatch, in store: BatchStore) throws(DataError) {
        self.batch = batch
        database = try Database(path: store.path(of: batch.id) + ".db", migrations: Self.migrations)
        try database.forEachRow(
            """
            SELECT number, is_good, day, model, input_tokens, output_tokens, reasoning_tokens
                FROM results
            """
        ) { _ = count($0) }
    }

    var byteCount: Int { Files.byteCount(database.path) ?? 0 }
    var failedCount: Int { numbers.count - goodCount }

    func remove() { try? Files.remove(database.path) }

    /// The model that a name meant when the batch first ran.
    func model(_ name: BatchModelName) throws(DataError) -> BatchModel? {
        try database.rows("SELECT meant, digest FROM models WHERE name = ?", [.text(name.text)])
            .first.map { BatchModel(name: $0[0].text, digest: $0[1].text) }
    }

    func keep(_ model: BatchModel, as name: BatchModelName) throws(DataError) {
        try database.run(
            "INSERT INTO models VALUES (?, ?, ?)",
            [name.text, model.name, model.digest].map(SQLValue.text))
    }

    /// Saves results, and then charges their customer for the `usage` in the successful ones.
    func add(_ outcomes: [BatchRunner.Outcome]) throws(DataError) {
        defer { for outcome in outcomes { outcome.item.meter?.release() } }
        guard !outcomes.isEmpty else { return }
        let rows = outcomes.map(Self.row)
        try database.transaction { () throws(DataError) in
            for row in rows {
                try database.run("INSERT INTO results VALUES (?, ?, ?, ?, ?, ?, ?, ?)", row)
            }
        }
        for (outcome, row) in zip(outcomes, rows) {
            guard let (tokens, total) = count(row) else { continue }
            outcome.item.meter?.charge(tokens, reaching: total)
        }
    }

    private static func row(_ outcome: BatchRunner.Outcome) -> [SQLValue] {
        let result = outcome.result
        let body = result.response.flatMap { try? JSONValue(parsing: Array($0.body.utf8)) }
        let usage = body?["usage"] ?? .null
        let details = usage["completion_tokens_details"] ?? usage["output_tokens_details"]
        let counts = [
            usage["prompt_tokens"] ?? usage["input_tokens"],
            usage["completion_tokens"] ?? usage["output_tokens"], details?["reasoning_tokens"],
        ]
        var row = [outcome.item.number, result.problem == nil ? 1 : 0, CalendarDay.ofQuotas.number]
            .map { SQLValue($0) }
        row.append(.text(body?["model"]?.string ?? ""))
        row += counts.map { SQLValue($0?.integer ?? 0) }
        return row + [.blob(Array(result.json.utf8) + [0x0A])]
    }

    /// Adds a saved row to the counts. Returns its cost and the total that this raises, if any.
    private func count(_ row: [SQLValue]) -> (ServedTokens, UsageRow)? {
        let values = row.map { Int($0.integer) }
        numbers.insert(values[0])
        guard values[1] != 0 else { return nil }
        let key = UsageRow.Key(
            serial: batch.serial, day: CalendarDay(number: values[2]), customer: batch.principal.id,
            model: row[3].text, isCanceled: false)
        let tokens = ServedTokens(requestCount: 1, inputCount: values[4], outputCount: values[5])
        totals[key, default: ServedTokens()] += tokens
        (goodCount, reasoningCount) = (goodCount + 1, reasoningCount + values[6])
        return (tokens, UsageRow(key, totals[key] ?? tokens))
    }

    /// The batch's `usage` object.
    var usage: JSONLine {
        let sum = totals.values.reduce(into: ServedTokens(), +=)
        var line = JSONLine()
        line.add("input_tokens", sum.inputCount)
        line.add("input_tokens_details", raw: #"{"cached_tokens":0}"#)
        line.add("output_tokens", sum.outputCount)
        line.add("output_tokens_details", raw: #"{"reasoning_tokens":\#(reasoningCount)}"#)
        line.add("total_tokens", sum.inputCount + sum.outputCount)
        return line
    }

    /// Appends the successful or the failed results to a file, in the order of their requests.
    func copy(good isGood: Bool, to file: inout NewFile) throws(DataError) {
        try database.forEachRow(
            "SELECT line FROM results WHERE is_good = ? ORDER BY number", [SQLValue(isGood ? 1 : 0)]
        ) { row throws(DataError) in
            do throws(SystemError) { try file.append(row[0].blob) } catch { throw DataError(error) }
        }
    }
}
