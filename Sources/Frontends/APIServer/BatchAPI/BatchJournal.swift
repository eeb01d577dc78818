import Database
import Gateway
import JSON
import Platform
import Primitives
import TaskRunning
import Trust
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
        """,
        // A recalled result stays, and is billed, until another replaces it.
        """
        ALTER TABLE results ADD COLUMN cached_tokens INTEGER NOT NULL DEFAULT 0;
        ALTER TABLE results ADD COLUMN replaced_count INTEGER NOT NULL DEFAULT 0;
        ALTER TABLE results ADD COLUMN is_recalled INTEGER NOT NULL DEFAULT 0;
        CREATE TABLE nodes (
            number INTEGER NOT NULL, node BLOB NOT NULL, is_checked INTEGER NOT NULL,
            seconds INTEGER NOT NULL, custom_id TEXT NOT NULL,
            PRIMARY KEY (number, node, is_checked)
        ) WITHOUT ROWID;
        """,
    ]

    /// The columns that `count` reads.
    private static let counted = """
        number, is_good, day, model, input_tokens, output_tokens, reasoning_tokens, cached_tokens,
            replaced_count
        """

    private let database: Database
    private let batch: StoredBatch
    /// The positions of the requests that have a result.
    private(set) var numbers: Set<Int> = []
    private(set) var goodCount = 0
    private(set) var totals: [UsageRow.Key: ServedTokens] = [:]
    private(set) var hasRecalled = false
    private var reasoningCount = 0
    /// The rows of the results that have been recalled, and not yet replaced.
    private var recalled: [Int: [SQLValue]] = [:]

    init(of batch: StoredBatch, in store: BatchStore) throws(DataError) {
        self.batch = batch
        database = try Database(path: store.path(of: batch.id) + ".db", migrations: Self.migrations)
        try database.forEachRow("SELECT \(Self.counted), is_recalled FROM results") { row in
            count(row)
            if row[9].integer != 0 { markRecalled(row) }
        }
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
        let rows = outcomes.map(row)
        try database.transaction { () throws(DataError) in
            for (outcome, row) in zip(outcomes, rows) {
                try database.run(
                    "INSERT OR REPLACE INTO results (\(Self.counted), line) "
                        + "VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
                    row)
                try keepNodes(of: outcome)
            }
        }
        for (outcome, row) in zip(outcomes, rows) {
            let key = key(of: row)
            let before = totals[key] ?? ServedTokens()
            if let old = recalled.removeValue(forKey: outcome.item.number) { count(old, times: -1) }
            count(row)
            guard let total = totals[key], total != before else { continue }
            let change = ServedTokens(counts: zip(total.counts, before.counts).map(-))
            outcome.item.meter?.charge(change, reaching: UsageRow(key, total))
        }
    }

    private func keepNodes(of outcome: BatchRunner.Outcome) throws(DataError) {
        let (number, origin) = (SQLValue(outcome.item.number), outcome.result.authorship)
        if recalled[outcome.item.number] != nil {
            try database.run("DELETE FROM nodes WHERE number = ?", [number])
        }
        let id = SQLValue.text(JSONText.of(outcome.item.request.customID))
        for (isChecked, nodes) in [(1, origin.checked), (0, origin.unchecked)] {
            for node in nodes {
                try database.run(
                    "INSERT INTO nodes VALUES (?, ?, ?, ?, ?)",
                    [number, .blob(node.bytes), SQLValue(isChecked), SQLValue(origin.seconds), id])
            }
        }
    }

    // MARK: recalls

    /// Takes back the results that a node computed unchecked before it was convicted, and returns
    /// their number. They count as missing from then on.
    func recall(by convictions: Convictions) throws(DataError) -> Int {
        guard !convictions.isEmpty else { return 0 }
        var wanted: Set<Int> = []
        try forEachUnchecked { number, node, seconds, _ in
            if numbers.contains(number), convictions.recalls(resultOf: node, at: seconds) {
                wanted.insert(number)
            }
        }
        let rows = try database.transaction { () throws(DataError) in
            try wanted.sorted().map { number throws(DataError) in
                try database.run(
                    "UPDATE results SET is_recalled = 1 WHERE number = ?", [SQLValue(number)])
                return try database.rows(
                    "SELECT \(Self.counted) FROM results WHERE number = ?", [SQLValue(number)])
            }
        }
        rows.joined().forEach(markRecalled)
        return wanted.count
    }

    private func markRecalled(_ row: [SQLValue]) {
        numbers.remove(Int(row[0].integer))
        recalled[Int(row[0].integer)] = row
        (goodCount, hasRecalled) = (goodCount - 1, true)
    }

    /// Passes on each node that has computed a result unchecked, with the request's number and its
    /// `custom_id` as JSON.
    func forEachUnchecked(
        _ body: (Int, NodeID, _ seconds: UInt64, String) throws(DataError) -> Void
    )
        throws(DataError)
    {
        try database.forEachRow(
            "SELECT number, node, seconds, custom_id FROM nodes WHERE NOT is_checked"
        ) { row throws(DataError) in
            guard row[1].blob.count == 32 else { return }
            try body(Int(row[0].integer), NodeID(Bytes32(row[1].blob)), row[2].count, row[3].text)
        }
    }

    // MARK: counting

    private func row(_ outcome: BatchRunner.Outcome) -> [SQLValue] {
        let result = outcome.result
        let body = result.response.flatMap { try? JSONValue(parsing: Array($0.body.utf8)) }
        let usage = body?["usage"] ?? .null
        let details = usage["completion_tokens_details"] ?? usage["output_tokens_details"]
        let counts = [
            usage["prompt_tokens"] ?? usage["input_tokens"],
            usage["completion_tokens"] ?? usage["output_tokens"], details?["reasoning_tokens"],
        ].map { $0?.integer ?? 0 }
        var row = [outcome.item.number, result.problem == nil ? 1 : 0, CalendarDay.ofQuotas.number]
            .map { SQLValue($0) }
        row.append(.text(body?["model"]?.string ?? ""))
        row += (counts + [min(counts[0], outcome.item.cachedCount), 0]).map { SQLValue($0) }
        // A replacement corrects the total that its predecessor is in.
        if let old = recalled[outcome.item.number] {
            (row[2], row[3], row[8]) = (old[2], old[3], .integer(old[8].integer + 1))
        }
        return row + [.blob(Array(result.json.utf8) + [0x0A])]
    }

    private func key(of row: [SQLValue]) -> UsageRow.Key {
        UsageRow.Key(
            serial: batch.serial, day: CalendarDay(number: Int(row[2].integer)),
            customer: batch.principal.id, model: row[3].text, isCanceled: false)
    }

    /// Adds a saved row to the counts, or takes a recalled one out of them.
    ///
    /// The total with the most requests replaces all others, so every replacement counts as one.
    private func count(_ row: [SQLValue], times sign: Int = 1) {
        let values = row.map { Int($0.integer) }
        numbers.insert(values[0])
        let isGood = values[1] != 0
        guard isGood || values[8] > 0 else { return }
        let counts = [1 + values[8], values[4] - values[7], values[7], values[5]]
        totals[key(of: row), default: ServedTokens()] += ServedTokens(
            counts: counts.map { $0 * sign })
        reasoningCount += values[6] * sign
        if isGood, sign > 0 { goodCount += 1 }
    }

    /// The batch's `usage` object.
    var usage: JSONLine {
        let sum = totals.values.reduce(into: ServedTokens(), +=)
        var line = JSONLine()
        line.add("input_tokens", sum.inputCount + sum.cachedCount)
        line.add("input_tokens_details", raw: #"{"cached_tokens":\#(sum.cachedCount)}"#)
        line.add("output_tokens", sum.outputCount)
        line.add("output_tokens_details", raw: #"{"reasoning_tokens":\#(reasoningCount)}"#)
        line.add("total_tokens", sum.inputCount + sum.cachedCount + sum.outputCount)
        return line
    }

    /// Appends the successful or the failed results to a file, in the order of their requests.
    func copy(good isGood: Bool, to file: inout NewFile) throws(DataError) {
        try database.forEachRow(
            "SELECT line FROM results WHERE is_good = ? AND NOT is_recalled ORDER BY number",
            [SQLValue(isGood ? 1 : 0)]
        ) { row throws(DataError) in
            do throws(SystemError) { try file.append(row[0].blob) } catch { throw DataError(error) }
        }
    }
}
