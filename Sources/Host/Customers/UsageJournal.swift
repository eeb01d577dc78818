import Glibc
import Identity
public import Platform
public import Primitives
import Synchronization
public import Wire

/// The running totals of one API server's process. The database is too slow to be written for each
/// request, so each total also has a place in a file that is not synced. If the process is killed,
/// the next one that opens the database recovers that file.
public final class UsageJournal: Sendable {
    private struct Entry {
        var total = ServedTokens()
        var saved = ServedTokens()
        let offset: Int
    }

    private struct State: ~Copyable {
        let serial = randomPositiveNumber() % UsageRow.Key.batchMark
        var entries: [UsageRow.Key: Entry] = [:]
        var byteCount = 0
        /// The file is locked for as long as its process writes to it.
        var lock: FileLock?

        var unsaved: [UsageRow] {
            entries.filter { $1.total != $1.saved }.map { UsageRow($0, $1.total) }
        }
    }

    /// The room for a total's four counts, as varints of up to 41 bits.
    private static let countsByteCount = 24

    private let folder: String
    private let state = Mutex(State())

    public init(in directory: String) { folder = Self.folder(in: directory) }

    private static func folder(in directory: String) -> String { directory + "/api-keys.journal" }

    /// Counts a request. `then` runs before another thread can see the new total.
    public func add(
        _ tokens: ServedTokens, of customer: CustomerID, model: String, isCanceled: Bool,
        on day: CalendarDay, then: () -> Void = {}
    ) {
        state.withLock { state in
            if state.entries.count >= Limits.journalRowCount { state = State() }
            let key = UsageRow.Key(
                serial: state.serial, day: day, customer: customer, model: model,
                isCanceled: isCanceled)
            var entry = state.entries[key] ?? Entry(offset: state.byteCount)
            entry.total += tokens
            state.entries[key] = entry
            var slot = ByteWriter()
            let row = Self.padded(UsageRow(key, entry.total))
            slot.writeBlob(row + Self.checksum(of: row))
            state.byteCount = max(state.byteCount, entry.offset + slot.count)
            if state.lock == nil { state.lock = try? create(state.serial) }
            // If the disk fails, `save` reports it.
            try? state.lock?.file.write(slot.bytes, at: entry.offset)
            then()
        }
    }

    /// Counts a request whose caller has saved the new total itself, and restores it after a crash.
    public func add(_ tokens: ServedTokens, reaching row: UsageRow, then: () -> Void) {
        state.withLock { state in
            let before = ServedTokens(counts: zip(row.tokens.counts, tokens.counts).map(-))
            state.entries[row.key, default: Entry(saved: before, offset: 0)].total = row.tokens
            then()
        }
    }

    private static func padded(_ row: UsageRow) -> [UInt8] {
        let bytes = row.encoded
        return bytes
            + repeatElement(0, count: max(0, row.key.encoded.count + countsByteCount - bytes.count))
    }

    private static func checksum(of bytes: [UInt8]) -> [UInt8] {
        Array(Digest.of(bytes, for: .apiKey).bytes.prefix(8))
    }

    /// Whether a journal could not be recovered in full.
    public static func hasDamage(in directory: String) -> Bool {
        Files.stamp(damagedPath(in: directory)) != nil
    }

    /// Only the latest damaged journal is kept.
    private static func damagedPath(in directory: String) -> String {
        folder(in: directory) + "/damaged"
    }

    /// Locks a new file before it gets the name under which `recover` looks for it.
    private func create(_ serial: UInt64) throws(SystemError) -> FileLock? {
        try Files.makeDirectory(folder, mode: 0o700)
        let path = "\(folder)/\(serial)"
        let lock = FileLock(try File(path + ".new", O_RDWR | O_CREAT, mode: 0o600))
        try Files.rename(path + ".new", to: path, isDurable: false)
        return lock
    }

    /// The totals that are not yet in the database.
    public var rows: [UsageRow] { state.withLock { $0.unsaved } }

    /// Calls `body` with what each total has grown by since it was saved. None grows meanwhile.
    public func withUnsaved(_ body: ([UsageRow]) -> Void) {
        state.withLock { state in
            body(
                state.entries.filter { $1.total != $1.saved }.map { key, entry in
                    UsageRow(
                        key,
                        ServedTokens(counts: zip(entry.total.counts, entry.saved.counts).map(-)))
                })
        }
    }

    /// Writes the totals that have grown to the database, and returns whether there were any.
    ///
    /// - Parameter isLast: Whether the process is about to end.
    @discardableResult
    public func save(to store: CustomerStore, isLast: Bool = false) throws(DataError) -> Bool {
        let rows = rows
        if !rows.isEmpty { try store.keep(rows) }
        state.withLock { state in
            for row in rows { state.entries[row.key]?.saved = row.tokens }
            guard isLast || state.entries.count >= Limits.journalRowCount / 2, state.unsaved.isEmpty
            else { return }
            try? Files.remove("\(folder)/\(state.serial)")
            state = State()
        }
        return !rows.isEmpty
    }

    /// Moves the totals of processes that have ended into the database. After a failure they stay.
    static func recover(in directory: String, to store: CustomerStore) {
        for name in Files.list(folder(in: directory)) {
            let path = folder(in: directory) + "/" + name
            guard let serial = UInt64(name), let file = try? File(path, O_RDWR),
                let lock = FileLock(file),
                let bytes = try? FileBytes.read(path, limit: Limits.journalRowCount * 2_048)
            else { continue }
            let (rows, isWhole) = rows(in: bytes, serial: serial)
            guard (try? store.keep(rows)) != nil else { continue }
            if isWhole {
                try? Files.remove(path)
            } else {
                try? Files.rename(path, to: damagedPath(in: directory), isDurable: false)
            }
            _ = consume lock
        }
    }

    /// The intact totals of a file. Those of earlier releases have no checksum.
    private static func rows(in bytes: [UInt8], serial: UInt64) -> ([UsageRow], isWhole: Bool) {
        var (reader, rows, intact) = (ByteReader(bytes), [UsageRow](), ByteWriter())
        while let slot = try? Array(reader.readBlob(limit: bytes.count)) {
            var fields = ByteReader(slot)
            guard let row = try? UsageRow(from: &fields), row.key.serial == serial else { continue }
            let plain = padded(row)
            guard slot == plain || slot == plain + checksum(of: plain) else { continue }
            rows.append(row)
            intact.writeBlob(slot)
        }
        return (rows, intact.count == bytes.count)
    }
}
