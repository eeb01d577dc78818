internal import Identity
public import Primitives
internal import Wire

/// A leader's side of exchanges: gives each helper a share of some matmuls, computes its own, and
/// then whatever has not arrived.
///
/// That is all the loss recovery there is. A lost datagram, a slow helper and a dead one each cost
/// at most the time that the leader would have needed alone. Nothing is allocated in an exchange.
public struct ExchangeLeader: Sendable {
    public enum Work: Hashable, Sendable {
        /// Compute `slices`, and pass on any datagrams that have arrived.
        case compute
        /// Pass on datagrams as they arrive, at most until then.
        case wait(until: Instant)
        case done
    }

    private struct Helper: Sendable {
        var link: GroupLink
        let key: SealingKey
        var share = Share()
        /// The cells of its share of this exchange, and those that have arrived.
        var (assignedCount, receivedCount) = (0, 0)
        /// One of those, chosen at random.
        var sample: Int?
        var (fruitfulCount, fruitlessCount) = (0, 0)
        var fruitfulAt = Instant.origin
        var (isHeard, isFaulty) = (false, false)
        /// The bytes of weights that it has read for results since the last report.
        var byteCount = 0.0

        init(_ link: GroupLink) { (self.link, key) = (link, SealingKey(link.key.bytes)) }
    }

    private enum Source: UInt8, Sendable { case missing, leader, helper }

    /// The most cells that should wait in the socket while the leader computes. They fit in the
    /// receive buffer that Linux allows by default.
    private static let waitingCellCount = 1_024
    /// Every result of a new helper is checked, and later one in this many.
    private static let (probationCount, checkInterval) = (256, 4)
    private static let reportInterval = 64

    public var request = ExchangeRequest()
    public private(set) var slices: [MatmulSlice] = []
    private var helpers: [Helper] = []
    private var sources = [Source](repeating: .missing, count: Limits.exchangeCellCount)
    private var planner: SharePlanner
    private var datagram = ExchangeDatagram()
    private var random: SeededRandom
    private let isForced: Bool
    /// The exchange's number, which is part of its nonces and so never repeats.
    private var number = 0
    private var startedAt = Instant.origin
    private var weightByteCount = 0
    private var cursor = ShareCursor()
    private var ownChunkCount = 0
    /// When the leader had done its own share.
    private var ownDoneAt: Instant?
    /// No cell from this one on is missing.
    private var missingEnd = 0
    private var report = ExchangeReport()
    private var reportByteCount = 0.0
    private var (endedCount, reportAt) = (0, 0)

    /// - Parameter isForced: Whether to share every matmul, and to wait briefly for the results.
    public init(isForced: Bool, seed: UInt64) {
        self.isForced = isForced
        planner = SharePlanner(isForced: isForced)
        random = SeededRandom(seed: seed)
        slices.reserveCapacity(Limits.exchangeMatmulCount)
    }

    public var helperCount: Int { helpers.count }

    public mutating func setLinks(_ links: [GroupLink]) {
        precondition(links.count <= Limits.groupHelperCount)
        if links.map(\.number) != helpers.map(\.link.number) {
            planner.reset(helperCount: links.count)
            (endedCount, reportAt, reportByteCount) = (0, 4, 0)
            for index in helpers.indices { helpers[index].byteCount = 0 }
        }
        helpers = links.map { link in
            var helper =
                helpers.first { $0.link.number == link.number }
                ?? Helper(link)
            helper.link = link
            return helper
        }
    }

    // MARK: the request

    public mutating func removeAll() {
        request.removeAll()
        weightByteCount = 0
    }

    /// Adds a matmul to the next exchange. Returns false if that is then too large to be shared.
    ///
    /// - Parameter inputByteCount: 0 if the input is that of the previous matmul.
    public mutating func add(_ matmul: Matmul, weightByteCount: Int, inputByteCount: Int) -> Bool {
        self.weightByteCount += weightByteCount
        return request.add(matmul, inputByteCount: inputByteCount)
    }

    /// Whether the matmuls that were added are large enough for an exchange.
    public var isWorthwhile: Bool {
        isForced || weightByteCount >= GroupSettings.exchangeByteMinimum
    }

    /// Starts an exchange. Returns whether helpers take part, in which case the caller writes the
    /// inputs to `request` and calls `send` for each of them.
    public mutating func begin(at now: Instant) -> Bool {
        let isShared = planner.begin(
            weightByteCount: weightByteCount, inputByteCount: request.inputByteCount,
            cellCount: request.cellCount)
        var upper = Share.whole
        for index in helpers.indices {
            let limit = isShared && !helpers[index].isFaulty ? helpers[index].link.shareLimit : 0
            let share = Share(lower: upper - min(planner.share(of: index), limit), upper: upper)
            (helpers[index].share, helpers[index].sample, upper) = (share, nil, share.lower)
            helpers[index].assignedCount = request.cellCount(of: share)
            helpers[index].receivedCount = 0
        }
        cursor = ShareCursor(Share(lower: 0, upper: upper), of: request)
        ownChunkCount = Self.waitingCellCount * upper / max(1, Share.whole - upper) + 1
        for cell in 0..<request.cellCount { sources[cell] = .missing }
        (number, startedAt, ownDoneAt, missingEnd) = (number + 1, now, nil, request.cellCount)
        return cursor.cellCount < request.cellCount
    }

    public mutating func send(to index: Int, into outbox: inout Outbox) {
        let helper = helpers[index]
        guard helper.assignedCount > 0 else { return }
        request.encode(helper.share)
        let (bytes, size) = (request.bytes, ExchangeDatagram.bodyByteCount)
        for start in stride(from: 0, to: request.byteCount, by: size) {
            let end = min(start + size, request.byteCount)
            datagram.outgoing.overwrite(
                from: ExchangeDatagram.headerByteCount,
                with: bytes.span.extracting(start..<end))
            let header = ExchangeDatagram.Header(
                link: helper.link.number, isResult: false, exchange: number, index: start / size)
            datagram.send(
                header, bodyByteCount: end - start, key: helper.key, to: helper.link.address,
                into: &outbox)
        }
    }

    // MARK: the results

    /// Handles a datagram, and passes each cell that was still missing to `store`.
    public mutating func receive(_ bytes: Span<UInt8>, store: (Cell, Span<UInt8>) -> Void) {
        guard let header = ExchangeDatagram.header(of: bytes), header.isResult,
            let index = helpers.firstIndex(where: { $0.link.number == header.link }),
            header.exchange == number || header.exchange > 0 && !helpers[index].isHeard,
            let byteCount = datagram.open(bytes, header, key: helpers[index].key)
        else { return }
        helpers[index].isHeard = true
        let count = byteCount / request.cellByteCount
        guard header.exchange == number, header.index + count <= request.cellCount else { return }
        for offset in 0..<count where sources[header.index + offset] == .missing {
            let cell = request.cell(header.index + offset)
            let panels = helpers[index].share.panels(of: request.matmuls[cell.matmul])
            guard panels.contains(cell.panel) else { return }
            sources[header.index + offset] = .helper
            helpers[index].receivedCount += 1
            // Each cell that arrives is equally likely to be the one that is checked.
            if random.below(helpers[index].receivedCount) == 0 {
                helpers[index].sample = header.index + offset
            }
            let start = offset * request.cellByteCount
            store(cell, datagram.body.span.extracting(start..<start + request.cellByteCount))
        }
    }

    /// Decides what the leader does next.
    ///
    /// - Parameter panelCount: The fewest panels that keep all threads busy.
    public mutating func next(panelCount: Int, at now: Instant) -> Work {
        slices.removeAll(keepingCapacity: true)
        if cursor.cellCount > 0 {
            cursor.take(max(ownChunkCount, panelCount), of: request, into: &slices)
        } else {
            if ownDoneAt == nil { finishOwnShare(at: now) }
            while missingEnd > 0, sources[missingEnd - 1] != .missing { missingEnd -= 1 }
            guard missingEnd > 0 else { return .done }
            let end = (ownDoneAt ?? now) + GroupSettings.patience
            if isForced, now < end, helpers.contains(where: isAwaited) { return .wait(until: end) }
            takeOver(panelCount: panelCount)
        }
        for slice in slices {
            for cell in request.cells(of: slice) { sources[cell] = .leader }
        }
        return .compute
    }

    private func isAwaited(_ helper: Helper) -> Bool {
        let (count, limit) = (helper.fruitlessCount, GroupSettings.patientExchangeCount)
        return helper.receivedCount < helper.assignedCount
            && (count < limit || count % (4 * limit) == 0)
    }

    private mutating func finishOwnShare(at now: Instant) {
        ownDoneAt = now
        for (index, helper) in helpers.enumerated() where helper.share.size > 0 {
            let missing = helper.assignedCount - helper.receivedCount
            planner.note(
                missing: Double(missing) / Double(max(1, helper.assignedCount)), of: index,
                limit: helper.link.shareLimit)
        }
    }

    /// Takes the last missing panels. Helpers work forward, so these would arrive last.
    private mutating func takeOver(panelCount: Int) {
        let last = request.cell(missingEnd - 1)
        func isMissing(_ panel: Int) -> Bool {
            request.cells(of: MatmulSlice(matmul: last.matmul, panels: panel..<panel + 1))
                .contains { sources[$0] == .missing }
        }
        var first = last.panel
        while first > 0, isMissing(first - 1) { first -= 1 }
        let missing = first..<last.panel + 1
        let panels = missing.suffix(max(panelCount, missing.count / 4))
        slices.append(MatmulSlice(matmul: last.matmul, panels: panels))
    }

    /// A cell that a helper returned, which the leader should now compute too.
    public func cellToCheck(of index: Int) -> Cell? {
        let helper = helpers[index]
        let isDue =
            helper.fruitfulCount < Self.probationCount
            || (number + index) % (Self.checkInterval * helpers.count + 1) == 0
        return isDue ? helper.sample.map(request.cell) : nil
    }

    /// Stops using a helper whose result was wrong. The leader then computes its share again.
    public mutating func reject(_ index: Int) {
        (helpers[index].isFaulty, helpers[index].sample, reportAt) = (true, nil, 0)
        (helpers[index].assignedCount, helpers[index].receivedCount) = (0, 0)
        cursor = ShareCursor(helpers[index].share, of: request)
        helpers[index].share = Share()
    }

    /// Completes an exchange that was not abandoned. Returns a report from time to time.
    public mutating func end(at now: Instant) -> ExchangeReport? {
        let byteCount = Double(weightByteCount)
        let receivedCount = helpers.reduce(0) { $0 + $1.receivedCount }
        planner.end(
            timePerByte: Double(now.since(startedAt).nanoseconds) / byteCount,
            received: Double(receivedCount) / Double(request.cellCount))
        for index in helpers.indices where helpers[index].assignedCount > 0 {
            let helper = helpers[index]
            let count = helper.receivedCount
            helpers[index].byteCount += byteCount * Double(count) / Double(request.cellCount)
            helpers[index].fruitfulCount += count > 0 ? 1 : 0
            helpers[index].fruitlessCount = count > 0 ? 0 : helper.fruitlessCount + 1
            if helper.fruitlessCount == 0 { helpers[index].fruitfulAt = now }
            report.receivedCount += count
            report.takenOverCount += helper.assignedCount - count
        }
        if helpers.contains(where: { $0.assignedCount > 0 }) { report.exchangeCount += 1 }
        (endedCount, reportByteCount) = (endedCount + 1, reportByteCount + byteCount)
        guard endedCount >= reportAt else { return nil }
        reportAt = endedCount + min(endedCount, Self.reportInterval)
        return takeReport(at: now)
    }

    private mutating func takeReport(at now: Instant) -> ExchangeReport {
        for (index, helper) in helpers.enumerated() {
            let share = Int(1_000 * helper.byteCount / reportByteCount)
            var state: HelperState = share > 0 ? .helping : .ready
            if helper.fruitlessCount >= GroupSettings.fruitless.exchangeCount,
                now.since(helper.fruitfulAt) >= GroupSettings.fruitless.time
            {
                state = helper.isHeard ? .late : .silent
            }
            report.helpers.append(
                .init(
                    link: helper.link.number, state: helper.isFaulty ? .faulty : state,
                    share: share))
            helpers[index].byteCount = 0
        }
        (report.speedPercent, reportByteCount) = (Int(100 * (planner.gain ?? 0)), 0)
        return exchange(&report, with: ExchangeReport())
    }
}
