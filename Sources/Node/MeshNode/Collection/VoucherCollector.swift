public import Primitives

/// Decides which nodes a fleet's administrator asks for which page of their vouchers, and when to
/// repeat a request or give up. It performs no I/O and reads no clock.
public struct VoucherCollector: Sendable {
    /// The state of the download of one node's vouchers.
    private struct Download: Sendable {
        var position: VoucherPosition
        /// When the collector gives up on a node, however many pages of vouchers it still sends.
        let end: Instant
        var nextAsk: Instant
        var askCount = 0
    }

    /// How many nodes are asked for their vouchers at once.
    private static let downloadCount = 16
    /// How long a collector waits for a page of vouchers before it asks again.
    private static let patience = Interval.seconds(5)
    private static let askCountLimit = 6
    /// How long a collector keeps fetching one node's vouchers. The next run continues from there.
    private static let nodeTime = Interval.seconds(600)

    /// The number of nodes that have sent the last page of their vouchers.
    public private(set) var completeCount = 0
    /// The nodes that did not respond to a collector, or did not send all their vouchers.
    public private(set) var failed: [NodeID] = []
    private var waiting: [(node: NodeID, since: CalendarDay)]
    private var downloads = OrderedTable<NodeID, Download>()

    /// Prepares to collect each node's vouchers from the given day on.
    public init(_ nodes: [(node: NodeID, since: CalendarDay)]) { waiting = nodes.reversed() }

    public var isDone: Bool { waiting.isEmpty && downloads.isEmpty }

    /// When a collector of vouchers next has to send a request or give up on a node.
    public var nextDeadline: Instant { downloads.values.map(\.nextAsk).min() ?? .never }

    /// Returns the requests for vouchers that are due now. A node without a session gets only one,
    /// so that offline nodes delay the collection little.
    public mutating func next(at now: Instant, hasSession: (NodeID) -> Bool) -> [(
        node: NodeID, position: VoucherPosition
    )] {
        for (node, download) in zip(downloads.keys, downloads.values) where download.nextAsk <= now
        {
            let limit = hasSession(node) ? Self.askCountLimit : 1
            if download.askCount >= limit || download.end <= now { fail(node) }
        }
        while downloads.count < Self.downloadCount, let (node, day) = waiting.popLast() {
            downloads[node] = Download(
                position: VoucherPosition(startOf: day), end: now + Self.nodeTime, nextAsk: now)
        }
        let due = zip(downloads.keys, downloads.values).filter { $1.nextAsk <= now }
        for (node, _) in due {
            downloads.update(node) { download in
                download.nextAsk = now + Self.patience
                download.askCount += 1
            }
        }
        return due.map { ($0, $1.position) }
    }

    /// Handles a page of vouchers from a node. Returns whether it is the page that was awaited, and
    /// so is to be stored.
    public mutating func take(_ page: VoucherPage, from node: NodeID, at now: Instant) -> Bool {
        guard let download = downloads[node], download.position == page.position else {
            return false
        }
        if page.status == .last {
            downloads.remove(node)
            completeCount += 1
            return true
        }
        guard page.status == .more, let last = page.vouchers.last.map(VoucherPosition.init(of:)),
            last > page.position
        else {
            fail(node)
            return false
        }
        downloads[node] = Download(position: last, end: download.end, nextAsk: now)
        return true
    }

    private mutating func fail(_ node: NodeID) {
        downloads.remove(node)
        failed.append(node)
    }
}
