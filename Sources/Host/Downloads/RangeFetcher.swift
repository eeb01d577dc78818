import Primitives

/// Runs the HTTP requests of a `DownloadPlan` over several connections, and retries them as the
/// `RetryPolicy` says. Response bodies are written straight into files.
final class RangeFetcher {
    /// A file that receives some of the plan's byte ranges.
    struct Destination {
        var order: FileOrder
        var descriptor: Int32
        /// The offset among the plan's ranges at which the file begins.
        var start = 0
    }

    /// A running HTTP request.
    private struct Transfer {
        let request: DownloadPlan.Request
        let order: FileOrder
        /// How many of the request's bytes have been reported to the caller.
        var reportedByteCount = 0
    }

    private(set) var plan: DownloadPlan
    private let transfers: Transfers
    private let explanation: Explanation
    private let now: () -> Instant
    private let note: (String) -> Void
    /// The request in each slot of `transfers`; nil if the slot is idle.
    private var running = [Transfer?](repeating: nil, count: Transfers.slotCount)
    /// When the last rate limit delay that was reported to the user ends, so that several
    /// connections report it only once.
    private var reportedPauseEnd = Instant.origin

    /// Prepares the requests of a plan. `note` receives messages about rate limit delays.
    init(
        _ plan: DownloadPlan, over transfers: Transfers, explanation: Explanation,
        now: @escaping () -> Instant, note: @escaping (String) -> Void
    ) {
        self.plan = plan
        self.transfers = transfers
        self.explanation = explanation
        self.now = now
        self.note = note
    }

    deinit { for slot in running.indices { end(slot) } }

    /// Whether all bytes have arrived, and all requests have ended.
    var isFinished: Bool { plan.isComplete && running.allSatisfy { $0 == nil } }

    /// Cancels the running requests, and continues with another plan.
    func restart(with plan: DownloadPlan) {
        for slot in running.indices { end(slot) }
        self.plan = plan
    }

    /// Starts the requests that are due. `destination` returns the file that holds an offset.
    func startRequests(into destination: (Int) -> Destination) throws(DownloadError) {
        while let slot = running.firstIndex(where: { $0 == nil }),
            let request = plan.next(at: now())
        {
            let file = destination(request.range.lowerBound)
            let (order, first) = (file.order, request.range.lowerBound - file.start)
            let transfer = TransferRequest(
                url: order.url, token: order.token,
                range: order.hasParts ? first..<first + request.range.count : nil,
                version: order.version, body: .file(file.descriptor, byteCount: order.byteCount))
            guard transfers.start(transfer, in: slot) else {
                throw DownloadError("\(order.url) is not a valid URL.")
            }
            running[slot] = Transfer(request: request, order: order)
        }
    }

    /// Takes the data that has arrived, and handles the requests that have ended.
    ///
    /// The recovery of a thrown error is `discard` if the file has changed on the server, and
    /// `downloadWholeFiles` if the server ignored a range.
    ///
    /// - Parameters:
    ///   - waits: whether to wait briefly for data.
    ///   - arrived: receives each range that has been written.
    ///   - ended: receives the range of each request that has ended, even if it is incomplete.
    func receive(
        waits: Bool, arrived: (Range<Int>) -> Void = { _ in },
        ended: (Range<Int>) -> Void = { _ in }
    ) throws(DownloadError) {
        let pause = min(plan.nextDeadline.since(now()), .milliseconds(200))
        transfers.wait(atMost: waits ? pause : .zero)
        for slot in running.indices {
            guard let transfer = running[slot] else { continue }
            let (state, range) = (transfers.state(of: slot), transfer.request.range)
            plan.arrived(state.received, of: transfer.request.part)
            arrived(range.prefix(state.received).dropFirst(transfer.reportedByteCount))
            running[slot]?.reportedByteCount = state.received
            guard state.code != nil else { continue }
            try conclude(transfer, in: slot)
            ended(range)
        }
    }

    /// Frees the slot of a request that has ended, and schedules its retry if it needs one.
    private func conclude(_ transfer: Transfer, in slot: Int) throws(DownloadError) {
        let answer = transfers.answer(of: slot)
        let hasChanged = showsChange(of: transfer.order, in: slot)
        end(slot)
        if hasChanged { throw DownloadError.changed(transfer.order.url).with(.discard) }
        if transfer.order.hasParts, answer.status == 200 {
            throw DownloadError("\(explanation.site) has stopped answering range requests.")
                .with(.downloadWholeFiles)
        }
        var ending = DownloadPlan.Ending.closed
        switch RetryPolicy.verdict(on: answer) {
        case .refused: throw explanation.error(answer)
        case .busy:
            ending = .busy(answer.pause)
            if let pause = answer.pause { report(RetryPolicy.granted(pause)) }
        case .broken, .succeeded: break
        }
        guard plan.ended(transfer.request.part, ending, at: now()) else {
            throw explanation.error(answer)
        }
    }

    /// Whether the response to a request shows that the file on the server is no longer the one
    /// that is being downloaded.
    private func showsChange(of order: FileOrder, in slot: Int) -> Bool {
        let state = transfers.state(of: slot)
        if state.status == 416 || state.total.map({ $0 != order.byteCount }) == true { return true }
        guard let version = order.version else { return false }
        // A server that ignores If-Range sends a range of whichever version it has now.
        return order.hasParts && state.status == 200
            || (200...299).contains(state.status) && transfers.header("ETag", of: slot) != version
    }

    private func report(_ pause: Interval) {
        guard let sentence = explanation.sentence(aboutPause: pause), now() >= reportedPauseEnd
        else { return }
        reportedPauseEnd = now() + pause
        note(sentence)
    }

    private func end(_ slot: Int) {
        guard running[slot] != nil else { return }
        transfers.end(slot)
        running[slot] = nil
    }
}
