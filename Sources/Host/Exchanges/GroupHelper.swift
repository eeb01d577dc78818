public import Groups
import Mailboxes
import Networking
public import Platform
public import Primitives
import Synchronization
public import Tensors

/// Computes shares of other computers' matmuls, on a thread and a socket of its own. Both are
/// created for the first link. The thread sleeps unless requests are arriving.
public final class GroupHelper: Sendable {
    /// The mapped pieces of a link, by their index in the manifest.
    public typealias Pieces = [Int: WeightBytes]

    fileprivate enum Change: Sendable {
        case add(GroupLink, Pieces)
        case remove(link: UInt32)
    }

    private struct Running {
        let thread: PlainThread
        let changes: Mailbox<Change>
        let doorbell: Doorbell
        let port: UInt16
        var pieces: [UInt32: Pieces] = [:]
    }

    private let listen: PeerAddress
    private let kernels: Kernels
    private let pool: ThreadPool
    private let isBackground: Bool
    private let running = Mutex<Running?>(nil)
    private let isYielding = Atomic(false)

    /// - Parameter listen: The address of the node's own socket.
    public init(beside listen: PeerAddress, kernels: Kernels, pool: ThreadPool, isBackground: Bool)
    {
        (self.listen, self.kernels, self.pool) = (listen, kernels, pool)
        self.isBackground = isBackground
    }

    /// Runs the node's own steps, during which leaders get no results.
    public func yielding<Result>(to body: () -> Result) -> Result {
        isYielding.store(true, ordering: .relaxed)
        defer { isYielding.store(false, ordering: .relaxed) }
        return body()
    }

    /// Computes for a link from now on, and returns the port of the helper's socket.
    ///
    /// - Parameter map: Maps the link's pieces. It is not called for a link that is renewed.
    public func add(_ link: GroupLink, map: () throws -> Pieces) throws -> UInt16 {
        let pieces = try running.withLock { $0?.pieces[link.number] } ?? map()
        return try running.withLock { running in
            var current = try running ?? start()
            current.pieces[link.number] = pieces
            current.changes.require(.add(link, pieces))
            running = current
            return current.port
        }
    }

    public func remove(link: UInt32) {
        running.withLock { running in
            guard running?.pieces.removeValue(forKey: link) != nil else { return }
            running?.changes.require(.remove(link: link))
        }
    }

    /// Waits for the helper's thread to exit.
    public func finish() {
        guard let running = running.withLock({ $0.take() }) else { return }
        running.changes.close()
        running.doorbell.ring()
        running.thread.join()
    }

    private func start() throws(SystemError) -> Running {
        let port = try ExchangePort(beside: listen)
        let (doorbell, number) = (port.events.doorbell, port.socket.address.port)
        let changes = Mailbox<Change>(capacity: Limits.computeJobCount, doorbell: doorbell)
        let handoff = Handoff(Shares(port: port, kernels: kernels, pool: pool))
        let thread = try PlainThread(name: "bored-helper", isBackground: isBackground) { [self] in
            guard var shares = handoff.shares.take() else { return }
            while !changes.isClosed {
                while let change = changes.next() { shares.apply(change) }
                shares.turn(isYielding: isYielding.load(ordering: .relaxed))
            }
        }
        return Running(thread: thread, changes: changes, doorbell: doorbell, port: number)
    }
}

/// Passes the helper's state to its thread, which alone touches it afterward.
private final class Handoff: @unchecked Sendable {
    var shares: Shares?

    init(_ shares: consuming Shares) { self.shares = consume shares }
}

/// Drives a helper's core with its socket and kernels.
private struct Shares: ~Copyable {
    /// How long the thread polls for the next request before it sleeps. Waking up takes as long as
    /// a datagram takes on a cable.
    private static let spinTime = Interval.milliseconds(2)
    private static let activations = Activation.allCases

    var port: ExchangePort
    let kernels: Kernels
    let pool: ThreadPool
    var core = ExchangeHelper()
    var pieces: [UInt32: GroupHelper.Pieces] = [:]
    /// The current request's matmuls, cut to the share. Nil where that is empty.
    var products: [PreparedProduct?] = []
    var arena = ProductArena(
        byteCount: 4 * Limits.exchangeByteCount + 2 * Limits.exchangeCellCount * Cell.byteCount)
    var list = ProductList(capacity: Limits.exchangeMatmulCount)
    var prefetcher = WeightPrefetcher()
    var sentCount = 0
    var activeAt = Instant.origin

    mutating func apply(_ change: GroupHelper.Change) {
        switch change {
        case .add(let link, let own):
            pieces[link.number] = own
            core.add(link, into: &port.outbox)
            port.flush()
        case .remove(let link):
            pieces[link] = nil
            core.remove(link: link)
            core.abandon()
            (products, list, prefetcher) = ([], ProductList(capacity: 0), WeightPrefetcher())
        }
    }

    /// Does one short piece of work, or sleeps.
    mutating func turn(isYielding: Bool) {
        Self.receive(from: &port, &core)
        let isAvailable = !isYielding && !pool.isAbandoned
        if let link = core.takeRequest(), isAvailable, !prepare(for: link) { core.abandon() }
        if !isAvailable { core.abandon() }
        if core.hasWork {
            computeChunk()
            activeAt = SystemClock.now()
        } else if !isAvailable || SystemClock.now().since(activeAt) > Self.spinTime {
            port.wait(until: .never)
        } else if !prefetcher.advance(kernels, pool) {
            PlainThread.yield()
        }
    }

    private static func receive(from port: inout ExchangePort, _ core: inout ExchangeHelper) {
        port.drain { core.receive($0, from: $1) }
    }

    /// Locates a new request's weights and unpacks its inputs. Returns false if it is malformed.
    private mutating func prepare(for link: UInt32) -> Bool {
        // A request of which little was done may have been waiting for the disk.
        if sentCount < 2 {
            for case let product? in products {
                product.matrix.readFromDisk()
                product.gating?.up.readFromDisk()
            }
        }
        arena.removeAll()
        products.removeAll(keepingCapacity: true)
        sentCount = 0
        let bytes = core.request.bytes
        var previous: (product: PreparedProduct, inputOffset: Int)?
        for (index, matmul) in core.request.matmuls.enumerated() {
            guard let matrix = pieces[link]?[matmul.piece].flatMap(matmul.matrix) else {
                return false
            }
            let panels = core.share.panels(of: matmul)
            guard !panels.isEmpty else {
                products.append(nil)
                continue
            }
            let input = core.request.inputStart(of: index)..<core.request.byteCount
            guard
                let product = arena.product(
                    matrix.slice(panels: panels), rowCount: matmul.rowCount,
                    input: bytes.span.extracting(input),
                    twin: previous?.inputOffset == matmul.inputOffset ? previous?.product : nil)
            else { return false }
            if previous == nil { prefetcher.note(product.matrix, of: matmul) }
            guard let gated = gate(product, of: matmul, panels: panels) else { return false }
            products.append(gated)
            previous = (product, matmul.inputOffset)
        }
        return true
    }

    /// Adds the request's up projection to a matmul, if it has one. Returns nil if it is malformed.
    private mutating func gate(_ product: PreparedProduct, of matmul: Matmul, panels: Range<Int>)
        -> PreparedProduct?
    {
        guard let gating = core.request.gating else { return product }
        var other = matmul
        other.byteOffset = gating.byteOffset
        guard let up = other.matrix(in: product.matrix.bytes)?.slice(panels: panels),
            up.canBeGated(by: product.matrix),
            let activation = Self.activations.first(where: { $0.code + 1 == gating.activation })
        else { return nil }
        return arena.gate(product, up: up, activation: activation, kernels: kernels)
    }

    private mutating func computeChunk() {
        core.takeChunk(panelCount: leastPanelCount(for: pool))
        let (share, matmuls) = (core.share, core.request.matmuls)
        list.removeAll()
        for slice in core.slices {
            guard let product = products[slice.matmul] else { return core.abandon() }
            let first = slice.panels.lowerBound - share.panels(of: matmuls[slice.matmul]).lowerBound
            list.append(product.slice(panels: first..<first + slice.panels.count))
        }
        let isWhole = pool.completes { kernels.multiplyHere(&list, pool: pool) }
        let isLost = core.slices.contains { products[$0.matmul]?.matrix.file?.isLost == true }
        guard isWhole, !isLost else { return core.abandon() }
        core.send(into: &port.outbox) { [products] cell, bytes, offset in
            let first = share.panels(of: matmuls[cell.matmul]).lowerBound
            products[cell.matmul]?.load(
                panel: cell.panel - first, row: cell.row, into: &bytes, at: offset)
        }
        port.flush()
        sentCount = core.hasWork ? sentCount + 1 : .max
    }
}

extension Matmul {
    /// The matrix that a leader has named, or nil if the piece has no such bytes.
    fileprivate func matrix(in piece: WeightBytes) -> PanelMatrix? {
        guard let format = WeightFormat(rawValue: format), format.holds(inputCount: inputCount),
            inputCount <= Limits.exchangeByteCount,
            byteOffset
                + PanelMatrix.byteCount(
                    outputCount: outputCount, inputCount: inputCount, format: format)
                <= piece.byteCount
        else { return nil }
        return PanelMatrix(
            bytes: piece, byteOffset: byteOffset, outputCount: outputCount, inputCount: inputCount,
            format: format)
    }
}

extension PanelMatrix {
    fileprivate var file: MappedFile? { bytes.owner as? MappedFile }

    /// Starts to read whichever pages of the matrix are not in memory.
    fileprivate func readFromDisk() { file?.prefetch(byteRange) }
}
