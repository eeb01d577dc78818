import Glibc
import JSON
import Primitives

/// A file to fetch: where it is, and where it goes.
struct FileOrder {
    var url: String
    var token: String?
    var byteCount: Int
    /// What the file is checked by; a file without one is whole when all its bytes came.
    var digest: FileDigest?
    /// Differs where the file does, for files without a digest.
    var version: String?
    var hasParts = true
    /// Its final path. Until the file is whole it is called `.part`, with a `.state` beside it.
    var path: String

    /// What the bytes on the disk belong to; empty where nobody could tell, and they are useless.
    var identity: String { digest?.digits ?? version ?? "" }
}

/// Fetches one file over several connections, and gives it its name when it is whole.
///
/// What came is noted every second. Whoever is stopped, or killed, goes on from there.
final class FileDownload {
    private var order: FileOrder
    private let transfers: Transfers
    private let explanation: Explanation
    private let now: () -> Instant
    private let file: OpenFile
    private var plan: DownloadPlan
    /// The part that each slot fetches.
    private var parts = [Int?](repeating: nil, count: Transfers.slotCount)
    private var savedReceived: [Int] = []
    private var saveTime = Instant.origin
    private var isChecked = false
    private var note: (String) -> Void = { _ in }
    /// Until when the server wants no requests, as the person was told.
    private var toldPauseEnd = Instant.origin

    private var partPath: String { order.path + ".part" }
    private var statePath: String { order.path + ".state" }

    init(
        _ order: FileOrder, over transfers: Transfers, explanation: Explanation,
        now: @escaping () -> Instant
    ) throws(DownloadError) {
        self.order = order
        self.transfers = transfers
        self.explanation = explanation
        self.now = now
        file = try OpenFile(order.path + ".part", O_RDWR | O_CREAT)
        guard file.lock() else {
            throw DownloadError("Another process is fetching \(order.path): wait until it is done.")
        }
        plan = DownloadPlan(
            byteCount: order.byteCount, hasParts: order.hasParts,
            received: Self.received(at: order.path + ".state", for: order))
        guard file.resize(order.byteCount) else {
            throw Disk.error(
                "\(order.path).part can't be made \(order.byteCount) bytes long", errno)
        }
    }

    deinit { for slot in parts.indices where parts[slot] != nil { transfers.end(slot) } }

    /// Bytes that are there.
    var receivedByteCount: Int { plan.receivedByteCount }

    // MARK: the way to the whole file

    /// Fetches what is missing.
    ///
    /// - Parameters:
    ///   - refusal: why the file can't be used, or nil; asked once, when its beginning is there.
    ///   - note: hears what the person should know, in a sentence.
    ///   - tell: hears how many bytes are there, and says whether to go on.
    func run(
        refusal: (String) -> String?, note: @escaping (String) -> Void, tell: (Int) -> Bool
    ) throws(DownloadError) {
        self.note = note
        do throws(DownloadError) {
            try finish(refusal: refusal, tell: tell)
        } catch {
            // Nothing came that a second call could use.
            if plan.receivedByteCount == 0 {
                Disk.remove(partPath)
                Disk.remove(statePath)
            }
            throw error
        }
    }

    private func finish(refusal: (String) -> String?, tell: (Int) -> Bool) throws(DownloadError) {
        var isFresh = plan.receivedByteCount == 0
        while true {
            if try fetch(refusal: refusal, tell: tell) { break }
            // Bytes of a broken disk or of an older version: all of them once more, but only once.
            forget()
            guard !isFresh else {
                throw DownloadError(
                    "\(order.url) gives other bytes than it says: try again later.")
            }
            isFresh = true
        }
        guard file.synchronize() else { throw Disk.error("\(order.path) can't be kept", errno) }
        try Disk.rename(partPath, to: order.path)
        Disk.remove(statePath)
    }

    /// False where all bytes came but are not those of the digest.
    private func fetch(refusal: (String) -> String?, tell: (Int) -> Bool) throws(DownloadError)
        -> Bool
    {
        let digest = order.digest
        var hash = try digest.map { digest throws(DownloadError) in
            try LeadingHash(digest, byteCount: order.byteCount)
        }
        while !plan.isComplete || parts.contains(where: { $0 != nil }) {
            try startRequests()
            let isBehind = hash?.add(from: file, upTo: plan.leadingByteCount) ?? false
            let pause = plan.nextDeadline.since(now())
            transfers.wait(atMost: isBehind ? .zero : min(pause, .milliseconds(200)))
            for slot in parts.indices { try look(at: slot) }
            saveOften()
            try checkBeginning(refusal)
            guard tell(plan.receivedByteCount) else {
                save()
                throw DownloadError.stopped
            }
        }
        while hash?.add(from: file, upTo: order.byteCount) == true {
            guard tell(plan.receivedByteCount) else {
                save()
                throw DownloadError.stopped
            }
        }
        guard let hash, let digest else { return true }
        return hash.digits() == digest.digits
    }

    /// The rest of the file reads as zeros until it comes.
    private func checkBeginning(_ refusal: (String) -> String?) throws(DownloadError) {
        guard !isChecked, plan.leadingByteCount >= Limits.modelHeaderByteCount else { return }
        isChecked = true
        guard let reason = refusal(partPath) else { return }
        forget()
        Disk.remove(partPath)
        throw DownloadError("\(explanation.subject) can't be used here. \(reason)")
    }

    private func startRequests() throws(DownloadError) {
        while let slot = parts.firstIndex(of: nil), let request = plan.next(at: now()) {
            let isStarted = transfers.start(
                TransferRequest(
                    url: order.url, token: order.token,
                    range: order.hasParts ? request.range : nil, version: order.version,
                    body: .file(file.descriptor, byteCount: order.byteCount)), in: slot)
            guard isStarted else {
                throw DownloadError("\(order.url) is no address that can be asked.")
            }
            parts[slot] = request.part
        }
    }

    /// Takes over what a request has brought, and its end.
    private func look(at slot: Int) throws(DownloadError) {
        guard let part = parts[slot] else { return }
        let state = transfers.state(of: slot)
        plan.arrived(state.received, of: part)
        guard state.code != nil else { return }
        let answer = transfers.answer(of: slot)
        // Servers that don't know If-Range send the part of whatever file they have now.
        let isOther = order.version.map { version in
            (200...299).contains(answer.status) && transfers.header("ETag", of: slot) != version
        }
        transfers.end(slot)
        parts[slot] = nil
        let isWhole = order.hasParts && answer.status == 200
        if answer.status == 416 || isOther == true || isWhole && order.version != nil
            || state.total.map({ $0 != order.byteCount }) ?? false
        {
            forget()
            throw DownloadError.changed(order.url)
        }
        if isWhole {
            // The server knows no parts: the file comes over one connection.
            order.hasParts = false
            forget()
            return
        }
        var ending = DownloadPlan.Ending.closed
        switch answer.meaning {
        case .refused:
            save()
            throw explanation.error(answer)
        case .busy:
            ending = .busy(answer.pause)
            if let pause = answer.pause { tell(ofPause: min(pause, Limits.downloadPauseTime)) }
        case .broken, .fine: break
        }
        guard plan.ended(part, ending, at: now()) else {
            save()
            throw explanation.error(answer)
        }
    }

    /// Several connections hear of the same pause.
    private func tell(ofPause pause: Interval) {
        guard let sentence = explanation.sentence(aboutPause: pause), now() >= toldPauseEnd else {
            return
        }
        toldPauseEnd = now() + pause
        note(sentence)
    }

    // MARK: what is there

    /// Nothing of what came is of any use.
    private func forget() {
        for slot in parts.indices where parts[slot] != nil {
            transfers.end(slot)
            parts[slot] = nil
        }
        plan = DownloadPlan(byteCount: order.byteCount, hasParts: order.hasParts)
        Disk.remove(statePath)
    }

    private func saveOften() {
        guard now().since(saveTime) >= .seconds(1) else { return }
        save()
        saveTime = now()
    }

    /// Notes how much of each part is there. Bytes without a digest have to be on the disk first.
    private func save() {
        guard order.hasParts, !order.identity.isEmpty, plan.received != savedReceived else {
            return
        }
        if order.digest == nil, !file.synchronize() { return }
        var line = JSONLine()
        line.add("file", order.identity)
        line.add("bytes", order.byteCount)
        line.add("received", plan.received)
        // Without it the file is fetched from its start.
        if Disk.write(line.text + "\n", to: statePath) { savedReceived = plan.received }
    }

    private static func received(at path: String, for order: FileOrder) -> [Int] {
        guard let text = Disk.text(path),
            let state = try? JSONValue(parsing: Array(text.utf8)),
            !order.identity.isEmpty, state["file"]?.string == order.identity,
            state["bytes"]?.integer == order.byteCount
        else { return [] }
        return state["received"]?.array?.compactMap(\.integer) ?? []
    }
}

/// The hash of a file that grows: of as many bytes as are there from its start.
struct LeadingHash: ~Copyable {
    private let hash: RunningHash
    private(set) var byteCount = 0

    init(_ digest: FileDigest, byteCount: Int) throws(DownloadError) {
        hash = try RunningHash(for: digest, byteCount: byteCount)
    }

    /// Adds some of the bytes up to `end`; whether there are more.
    mutating func add(from file: borrowing OpenFile, upTo end: Int) -> Bool {
        guard byteCount < end else { return false }
        let bytes = file.read(at: byteCount, count: min(end - byteCount, 8 << 20))
        hash.add(bytes[...])
        byteCount += bytes.count
        return byteCount < end && !bytes.isEmpty
    }

    consuming func digits() -> String { hash.finish() }
}

extension DownloadError {
    /// The person pressed Ctrl-C.
    static let stopped = DownloadError(
        "Stopped. The same command goes on from here.")

    /// A server has another file at this address than a moment ago.
    static func changed(_ url: String) -> DownloadError {
        DownloadError(
            "\(url) has changed while it was fetched: give the same command again for the new one.")
    }
}
