import Platform
import Primitives

/// Runs the HTTP range requests of a streaming download over several connections, a few requests
/// ahead of the first unfinished one.
final class StreamFetcher {
    private let files: StreamFiles
    private let transfers: Transfers
    private let explanation: Explanation
    private let now: () -> Instant
    private let note: (String) -> Void
    private var plan: DownloadPlan
    /// For each concurrent HTTP transfer, its request and how many of its bytes are recorded as
    /// downloaded; nil if it is idle.
    private var running = [(request: DownloadPlan.Request, count: Int)?](
        repeating: nil, count: Transfers.slotCount)
    /// When the last rate limit delay that the download reported to the user ends, so that no delay
    /// is reported twice.
    private var toldPauseEnd = Instant.origin

    init(
        _ requests: [Range<Int>], into files: StreamFiles, over transfers: Transfers,
        explanation: Explanation, now: @escaping () -> Instant, note: @escaping (String) -> Void
    ) {
        plan = DownloadPlan(ranges: requests, windowCount: Limits.streamWindowCount)
        self.files = files
        self.transfers = transfers
        self.explanation = explanation
        self.now = now
        self.note = note
    }

    deinit { for slot in running.indices where running[slot] != nil { transfers.end(slot) } }

    /// Whether the first `count` range requests of a streaming download have all ended with their
    /// bytes.
    func hasFinished(_ count: Int) -> Bool { plan.leadingPartCount >= count }

    /// Starts the range requests that are due and waits briefly for data. While the caller is
    /// `isBehind` with hashing, it only takes the data that has already arrived.
    func advance(isBehind: Bool) throws(DownloadError) {
        while !isBehind, let slot = running.firstIndex(where: { $0 == nil }),
            let request = plan.next(at: now())
        {
            try start(request, in: slot)
        }
        let pause = plan.nextDeadline.since(now())
        transfers.wait(atMost: isBehind ? .zero : min(pause, .milliseconds(200)))
        for slot in running.indices { try look(at: slot) }
    }

    private func start(_ request: DownloadPlan.Request, in slot: Int) throws(DownloadError) {
        let entry = files.entry(at: request.range.lowerBound)
        let first = request.range.lowerBound - entry.range.lowerBound
        let transfer = TransferRequest(
            url: entry.order.url, token: entry.order.token,
            range: first..<first + request.range.count, version: entry.order.version,
            body: .file(entry.file.number, byteCount: entry.order.byteCount))
        guard transfers.start(transfer, in: slot) else {
            throw DownloadError("\(entry.order.url) is not a valid URL.")
        }
        running[slot] = (request, 0)
    }

    /// Records the progress of one of a streaming download's HTTP requests, and handles its result
    /// once it has ended.
    private func look(at slot: Int) throws(DownloadError) {
        guard let (request, count) = running[slot] else { return }
        let state = transfers.state(of: slot)
        plan.arrived(state.received, of: request.part)
        files.add(request.range.prefix(state.received).dropFirst(count))
        running[slot] = (request, state.received)
        guard state.code != nil else { return }
        let order = files.entry(at: request.range.lowerBound).order
        let answer = transfers.answer(of: slot)
        let hasChanged = transfers.showsChange(of: order, in: slot)
        transfers.end(slot)
        running[slot] = nil
        if hasChanged { throw DownloadError.changed(order.url).with(.discard) }
        if answer.status == 200 {
            throw DownloadError("\(explanation.site) has stopped answering range requests.")
                .with(.downloadWholeFiles)
        }
        files.startFlushing(request.range)
        guard answer.meaning != .refused else { throw explanation.error(answer) }
        let isBusy = answer.meaning == .busy
        if isBusy, let pause = answer.pause.map({ min($0, Limits.downloadPauseTime) }),
            now() >= toldPauseEnd, let sentence = explanation.sentence(aboutPause: pause)
        {
            toldPauseEnd = now() + pause
            note(sentence)
        }
        guard plan.ended(request.part, isBusy ? .busy(answer.pause) : .closed, at: now()) else {
            throw explanation.error(answer)
        }
    }
}
