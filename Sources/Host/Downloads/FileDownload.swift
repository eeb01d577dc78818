import JSON
import Platform
import Primitives

/// Describes a file to download: its source, its expected content and its destination.
struct FileOrder {
    var url: String
    var token: String?
    var byteCount: Int
    /// The hash that the downloaded file must have. A file without one is complete once all its
    /// bytes have arrived.
    var digest: FileDigest?
    /// The HTTP ETag, which identifies the version of a file to download when its hash is unknown.
    var version: String?
    var hasParts = true
    /// Where the downloaded file is saved. Until it is complete, it has the suffix `.part`, and a
    /// `.state` file next to it.
    var path: String

    /// The hash or ETag that identifies the content of a partial download. If there is neither, it
    /// is empty and the download can't be resumed.
    var identity: String { digest?.digits ?? version ?? "" }
}

/// Downloads one file over several connections, and renames it into place when it is complete.
///
/// Progress is saved every second, so a download that is stopped or killed can resume.
final class FileDownload {
    private var order: FileOrder
    private let explanation: Explanation
    private let now: () -> Instant
    private let lock: FileLock
    private let fetcher: RangeFetcher
    private var savedReceived: [Int] = []
    private var saveTime = Instant.origin
    private var isChecked = false

    private var plan: DownloadPlan { fetcher.plan }
    private var partPath: String { order.path + ".part" }
    private var statePath: String { order.path + ".state" }

    /// Opens and locks the partial file. `note` receives messages for the user.
    init(
        _ order: FileOrder, over transfers: Transfers, explanation: Explanation,
        now: @escaping () -> Instant, note: @escaping (String) -> Void
    ) throws(DownloadError) {
        self.order = order
        self.explanation = explanation
        self.now = now
        let lock = try FileLock.take(order.path + ".part", forDownloading: order.path)
        do { try lock.file.resize(order.byteCount) } catch {
            throw .cannot("resize \(order.path).part to \(order.byteCount) bytes", error.code)
        }
        self.lock = lock
        let plan = DownloadPlan(
            byteCount: order.byteCount, hasParts: order.hasParts,
            received: Self.received(at: order.path + ".state", for: order))
        fetcher = RangeFetcher(
            plan, over: transfers, explanation: explanation, now: now, note: note)
    }

    // MARK: downloading

    /// Downloads the byte ranges of a file that are still missing, and moves the complete file into
    /// place.
    ///
    /// - Parameters:
    ///   - refusal: returns why the file can't be used, or nil. Called once, when the header has
    ///     arrived.
    ///   - tell: receives the number of bytes downloaded, and returns whether to continue.
    func run(refusal: (String) -> String?, tell: (Int) -> Bool) throws(DownloadError) {
        do throws(DownloadError) {
            try finish(refusal: refusal, tell: tell)
        } catch {
            // There is nothing for a later run to resume.
            if plan.receivedByteCount == 0 {
                try? Files.remove(partPath)
                try? Files.remove(statePath)
            }
            throw error
        }
    }

    private func finish(refusal: (String) -> String?, tell: (Int) -> Bool) throws(DownloadError) {
        var isFresh = plan.receivedByteCount == 0
        while true {
            if try fetch(refusal: refusal, tell: tell) { break }
            // Resumed data may be corrupt or from an older version, so start over, but only once.
            forget()
            guard !isFresh else { throw DownloadError.mismatched(order.url) }
            isFresh = true
        }
        do { try lock.file.synchronize() } catch {
            throw .cannot("write \(order.path) to disk", error.code)
        }
        do { try Files.rename(partPath, to: order.path, isDurable: false) } catch {
            throw .cannot("rename \(partPath)", error.code)
        }
        try? Files.remove(statePath)
    }

    /// Downloads the rest of a file while hashing it. Returns false if the complete file does not
    /// match its expected hash.
    private func fetch(refusal: (String) -> String?, tell: (Int) -> Bool) throws(DownloadError)
        -> Bool
    {
        let digest = order.digest
        var hash = try digest.map { digest throws(DownloadError) in
            try LeadingHash(digest, byteCount: order.byteCount)
        }
        while !fetcher.isFinished {
            try fetcher.startRequests { _ in .init(order: order, descriptor: lock.file.number) }
            let isBehind = hash?.add(from: lock.file, upTo: plan.leadingByteCount) ?? false
            try receive(waits: !isBehind)
            saveOften()
            try checkBeginning(refusal)
            guard tell(plan.receivedByteCount) else {
                save()
                throw DownloadError.stopped
            }
        }
        while hash?.add(from: lock.file, upTo: order.byteCount) == true {
            guard tell(plan.receivedByteCount) else {
                save()
                throw DownloadError.stopped
            }
        }
        guard let hash, let digest else { return true }
        return hash.digits() == digest.digits
    }

    /// Aborts a download if the model file's header, once it has arrived, shows that the model is
    /// unsupported. Bytes that have not arrived yet read as zeros.
    private func checkBeginning(_ refusal: (String) -> String?) throws(DownloadError) {
        guard !isChecked, plan.leadingByteCount >= Limits.modelHeaderByteCount else { return }
        isChecked = true
        guard let reason = refusal(partPath) else { return }
        forget()
        try? Files.remove(partPath)
        throw DownloadError("\(explanation.subject) can't be used here. \(reason)")
    }

    /// Takes the data that has arrived. If that fails, saves the progress unless it is outdated.
    private func receive(waits: Bool) throws(DownloadError) {
        do { try fetcher.receive(waits: waits) } catch {
            switch error.recovery {
            case .downloadWholeFiles:
                // The server doesn't support ranges, so fall back to a single connection.
                order.hasParts = false
                forget()
            case .discard:
                forget()
                // The caller has nothing left to discard.
                throw error.with(.resume)
            case .resume, .needsRoom:
                save()
                throw error
            }
        }
    }

    // MARK: saved progress

    /// Cancels a file's running transfers and discards its download progress, so that it starts
    /// over.
    private func forget() {
        fetcher.restart(with: DownloadPlan(byteCount: order.byteCount, hasParts: order.hasParts))
        try? Files.remove(statePath)
    }

    private func saveOften() {
        guard now().since(saveTime) >= .seconds(1) else { return }
        save()
        saveTime = now()
    }

    /// Saves how much of each byte range has been downloaded, so that a later run can resume. A
    /// file with no hash to verify it is flushed to disk first.
    private func save() {
        guard order.hasParts, !order.identity.isEmpty, plan.received != savedReceived else {
            return
        }
        var line = JSONLine()
        line.add("file", order.identity)
        line.add("bytes", order.byteCount)
        line.add("received", plan.received)
        do {
            if order.digest == nil { try lock.file.synchronize() }
            try Files.write(Array((line.text + "\n").utf8), to: statePath, isDurable: false)
            savedReceived = plan.received
        } catch {
            // The next run starts from the last saved state, or from the beginning.
        }
    }

    private static func received(at path: String, for order: FileOrder) -> [Int] {
        guard let text = Files.smallText(path),
            let state = try? JSONValue(parsing: Array(text.utf8)),
            !order.identity.isEmpty, state["file"]?.string == order.identity,
            state["bytes"]?.integer == order.byteCount
        else { return [] }
        return state["received"]?.array?.compactMap(\.integer) ?? []
    }
}

/// Incrementally hashes the contiguous prefix of a file that is being downloaded.
struct LeadingHash: ~Copyable {
    private let hash: RunningHash
    private(set) var byteCount = 0

    init(_ digest: FileDigest, byteCount: Int) throws(DownloadError) {
        hash = try RunningHash(for: digest, byteCount: byteCount)
    }

    /// Feeds the next block of a downloaded file, up to the offset `end`, into its running hash.
    /// Returns whether more remains.
    mutating func add(from file: borrowing File, upTo end: Int) -> Bool {
        guard byteCount < end else { return false }
        let bytes = (try? file.read(at: byteCount, count: min(end - byteCount, 8 << 20))) ?? []
        hash.add(bytes[...])
        byteCount += bytes.count
        return byteCount < end && !bytes.isEmpty
    }

    consuming func digits() -> String { hash.finish() }
}

extension DownloadError {
    static let missingHashLibrary = DownloadError(
        "Downloads need libcrypto, which is missing. Install it (libssl3 on Debian).")

    /// The error for a downloaded file whose hash differs from the one that the server publishes.
    static func mismatched(_ url: String) -> DownloadError {
        DownloadError("The file from \(url) doesn't match its checksum. Try again later.")
    }

    /// The error for a download that the user stopped with Ctrl-C.
    static let stopped = DownloadError(
        "Stopped. Run the same command again to resume.")

    /// The error for a file that changed on the server while it was being downloaded.
    static func changed(_ url: String) -> DownloadError {
        DownloadError(
            "\(url) has changed during the download. Run the same command again to get the new "
                + "version.")
    }
}
