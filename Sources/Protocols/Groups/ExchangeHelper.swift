internal import Identity
public import Primitives

/// A helper's side of exchanges: assembles a leader's request, divides its share into chunks, and
/// seals their results.
///
/// It keeps nothing between exchanges, and never sends anything twice. A newer request from any
/// leader ends the one before it, since a leader computes whatever has not arrived.
public struct ExchangeHelper: Sendable {
    private struct Leader: Sendable {
        let link: UInt32
        let key: SealingKey
        var exchange = 0
    }

    /// The most cells in a chunk unless the threads need more, so that sending overlaps computing.
    private static let chunkCellCount = 72
    private static let chunkCellLimit = 1_024

    public private(set) var request = ExchangeRequest()
    public private(set) var share = Share()
    /// The panels to compute before the next call of `send`.
    public private(set) var slices: [MatmulSlice] = []
    private var leaders: [Leader] = []
    /// The leader whose request is arriving or being computed, and where that came from.
    private var current: (leader: Leader, address: PeerAddress)?
    private var hasFragment: [Bool]
    /// The bytes of the request that have arrived, and where the last of them end.
    private var (receivedByteCount, receivedEnd) = (0, 0)
    private var cursor = ShareCursor()
    private var isNew = false
    private var datagram = ExchangeDatagram()

    public init() {
        let count = Limits.exchangeByteCount / ExchangeDatagram.bodyByteCount
        hasFragment = Array(repeating: false, count: count + 1)
        slices.reserveCapacity(Limits.exchangeMatmulCount)
    }

    /// Accepts a link's requests from now on, and sends the leader an empty result, which lets its
    /// datagrams through a stateful firewall.
    public mutating func add(_ link: GroupLink, into outbox: inout Outbox) {
        let key = SealingKey(link.key.bytes)
        if !leaders.contains(where: { $0.link == link.number }) {
            leaders.append(Leader(link: link.number, key: key))
        }
        guard link.address.port != 0 else { return }
        let header = ExchangeDatagram.Header(
            link: link.number, isResult: true, exchange: 0, index: 0)
        datagram.send(header, bodyByteCount: 0, key: key, to: link.address, into: &outbox)
    }

    public mutating func remove(link: UInt32) {
        leaders.removeAll { $0.link == link }
        if current?.leader.link == link { abandon() }
    }

    /// Drops the current request.
    public mutating func abandon() { (current, cursor, isNew) = (nil, ShareCursor(), false) }

    /// Whether part of the current request's share has not been handed out yet.
    public var hasWork: Bool { cursor.cellCount > 0 }

    public mutating func receive(_ bytes: Span<UInt8>, from address: PeerAddress) {
        guard let header = ExchangeDatagram.header(of: bytes), !header.isResult,
            header.index < hasFragment.count,
            let index = leaders.firstIndex(where: { $0.link == header.link })
        else { return }
        let isLater = header.exchange > leaders[index].exchange
        let isMissing =
            current?.leader.link == header.link && current?.leader.exchange == header.exchange
            && !hasFragment[header.index]
        let start = header.index * ExchangeDatagram.bodyByteCount
        guard isLater || isMissing,
            let count = datagram.open(bytes, header, key: leaders[index].key), count > 0,
            start + count <= request.bytes.count
        else { return }
        if isLater {
            abandon()
            leaders[index].exchange = header.exchange
            (current, receivedByteCount, receivedEnd) = ((leaders[index], address), 0, 0)
            for index in hasFragment.indices { hasFragment[index] = false }
        }
        let body = datagram.body
        request.bytes.overwrite(from: start, with: body.span.extracting(0..<count))
        hasFragment[header.index] = true
        (receivedByteCount, receivedEnd) = (
            receivedByteCount + count, max(receivedEnd, start + count)
        )
        // A gap would leave part of an earlier request in this one.
        guard receivedByteCount == receivedEnd, receivedEnd == request.statedByteCount else {
            return
        }
        // Further fragments would change inputs whose results have been sealed.
        for index in hasFragment.indices { hasFragment[index] = true }
        guard let share = request.decode() else { return abandon() }
        (self.share, cursor, isNew) = (share, ShareCursor(share, of: request), true)
    }

    /// Returns the link of a request that has become complete since the last call.
    public mutating func takeRequest() -> UInt32? {
        exchange(&isNew, with: false) ? current?.leader.link : nil
    }

    /// Chooses the next `slices`. Chunks shrink toward the end of the share, where the leader may
    /// take over at any moment.
    ///
    /// - Parameter panelCount: The fewest panels that keep all threads busy.
    public mutating func takeChunk(panelCount: Int) {
        slices.removeAll(keepingCapacity: true)
        guard let rowCount = request.matmuls.first?.rowCount else { return }
        var count = min(cursor.cellCount / 3, Self.chunkCellCount)
        if count > request.cellsPerDatagram { count -= count % request.cellsPerDatagram }
        count = min(max(count, panelCount * rowCount), Self.chunkCellLimit)
        cursor.take(count, of: request, into: &slices)
    }

    /// Seals the results of `slices`.
    ///
    /// - Parameter load: Writes a cell's bytes at an offset.
    public mutating func send(
        into outbox: inout Outbox, load: (Cell, inout [UInt8], Int) -> Void
    ) {
        guard let (leader, address) = current else { return }
        for slice in slices {
            let cells = request.cells(of: slice)
            for first in stride(
                from: cells.lowerBound, to: cells.upperBound, by: request.cellsPerDatagram)
            {
                let count = min(request.cellsPerDatagram, cells.upperBound - first)
                for index in 0..<count {
                    let offset = ExchangeDatagram.headerByteCount + index * request.cellByteCount
                    load(request.cell(first + index), &datagram.outgoing, offset)
                }
                let header = ExchangeDatagram.Header(
                    link: leader.link, isResult: true, exchange: leader.exchange, index: first)
                datagram.send(
                    header, bodyByteCount: count * request.cellByteCount, key: leader.key,
                    to: address,
                    into: &outbox)
            }
        }
        slices.removeAll(keepingCapacity: true)
    }
}
