public import Groups
import Networking
public import Platform
public import Primitives
import Synchronization
public import Tensors

/// Shares a process's matmuls with its helpers. The thread that runs a matmul also sends and
/// receives its datagrams.
public final class GroupLeader: TensorGroup {
    /// The links, and the manifest's index for the hash of each piece that the helpers have.
    private typealias Membership = (pieces: [Digest: Int], links: [GroupLink])

    private let listen: PeerAddress
    private let isForced: Bool
    private let kernels: Kernels
    private let tell: @Sendable (ExchangeReport) -> Void
    /// Nil until there is a first helper. Locked for the duration of an exchange.
    private let exchanges = Mutex<Exchanges?>(nil)
    private let port = Atomic<UInt16>(0)
    /// A change that the next exchange applies, so that the event loop never waits for one.
    private let change = Mutex<Membership?>(nil)
    private let isLeading = Atomic(false)
    private let isInDoubt = Atomic(false)

    /// - Parameters:
    ///   - listen: The address of the node's own socket.
    ///   - tell: Receives measurements, on the thread that runs matmuls.
    public init(
        beside listen: PeerAddress, mode: TensorParallelism, kernels: Kernels,
        tell: @escaping @Sendable (ExchangeReport) -> Void
    ) {
        (self.listen, self.kernels, self.tell) = (listen, kernels, tell)
        isForced = mode == .on
    }

    /// Shares the matmuls of some pieces over these links from the next one on. Returns the port of
    /// the leader's socket, or 0 if there has never been a link.
    public func lead(pieces: [Digest: Int], links: [GroupLink]) throws(SystemError) -> UInt16 {
        if !links.isEmpty, port.load(ordering: .relaxed) == 0 {
            try exchanges.withLock { exchanges throws(SystemError) in
                let opened = try ExchangePort(beside: listen)
                port.store(opened.socket.address.port, ordering: .relaxed)
                let core = ExchangeLeader(isForced: isForced, seed: SystemEntropy.seed())
                exchanges = Exchanges(port: opened, core: core, kernels: kernels)
            }
        }
        change.withLock { $0 = (pieces, links) }
        isLeading.store(!links.isEmpty, ordering: .releasing)
        return port.load(ordering: .relaxed)
    }

    public var hasHelpers: Bool { isLeading.load(ordering: .acquiring) }

    public func takeDoubt() -> Bool { isInDoubt.exchange(false, ordering: .relaxed) }

    public func multiply(count: Int, pool: any ParallelFor, product: (Int) -> PreparedProduct)
        -> Bool
    {
        let isDone = exchanges.withLockIfAvailable { exchanges -> Bool in
            if let (pieces, links) = change.withLock({ $0.take() }) {
                exchanges?.pieces = pieces
                exchanges?.core.setLinks(links)
            }
            // They would keep the weights of a model that is unloaded.
            defer { exchanges?.forgetProducts() }
            guard exchanges?.describe(count: count, product) == true else { return false }
            if exchanges?.run(pool: pool) == false {
                isInDoubt.store(true, ordering: .relaxed)
            }
            if !pool.isAbandoned, let report = exchanges?.core.end(at: SystemClock.now()) {
                tell(report)
            }
            return true
        }
        return isDone == true
    }
}

/// Drives a leader's core with its socket and kernels. It is used only under a lock.
private struct Exchanges: ~Copyable, @unchecked Sendable {
    var port: ExchangePort
    var core: ExchangeLeader
    let kernels: Kernels
    var pieces: [Digest: Int] = [:]
    var products: [PreparedProduct] = []
    var list = ProductList(capacity: Limits.exchangeMatmulCount)
    /// A cell as a helper has computed it, and as the leader has.
    var received = [UInt8](repeating: 0, count: Cell.byteCount)
    var computed = [UInt8](repeating: 0, count: Cell.byteCount)

    mutating func forgetProducts() {
        products.removeAll(keepingCapacity: true)
        list.removeAll()
    }

    /// Tells the core about some matmuls. Returns false if they are not to be shared.
    mutating func describe(count: Int, _ make: (Int) -> PreparedProduct) -> Bool {
        core.removeAll()
        for index in 0..<count {
            let product = make(index)
            let matrix = product.matrix
            products.append(product)
            guard let piece = matrix.bytes.root.flatMap({ pieces[$0] }) else { return false }
            let matmul = Matmul(
                piece: piece, byteOffset: matrix.byteRange.lowerBound,
                format: matrix.format.rawValue, outputCount: matrix.outputCount,
                inputCount: matrix.inputCount, rowCount: product.rowCount)
            core.request.gating = product.gating.map {
                Gating(
                    activation: UInt8($0.activation.code + 1),
                    byteOffset: $0.up.byteRange.lowerBound)
            }
            let isRepeated = index > 0 && product.hasSameInput(as: products[index - 1])
            guard
                core.add(
                    matmul,
                    weightByteCount: matrix.byteRange.count * (product.gating == nil ? 1 : 2),
                    inputByteCount: isRepeated ? 0 : product.rowCount * matrix.packedRowByteCount)
            else { return false }
        }
        return !products.isEmpty && core.helperCount > 0 && core.isWorthwhile
    }

    /// Runs the matmuls that were described. Returns false if a helper's result was wrong, in which
    /// case it has been replaced.
    mutating func run(pool: any ParallelFor) -> Bool {
        if core.begin(at: SystemClock.now()) { send() }
        complete(pool: pool)
        var isRight = true
        for helper in 0..<core.helperCount {
            guard !pool.isAbandoned, let cell = core.cellToCheck(of: helper) else { continue }
            let product = products[cell.matmul]
            product.load(panel: cell.panel, row: cell.row, into: &received, at: 0)
            list.removeAll()
            list.append(product.slice(panels: cell.panel..<cell.panel + 1))
            kernels.multiplyHere(&list, pool: pool)
            product.load(panel: cell.panel, row: cell.row, into: &computed, at: 0)
            if pool.isAbandoned || product.agree(received, computed) { continue }
            isRight = false
            core.reject(helper)
            complete(pool: pool)
        }
        return isRight
    }

    private mutating func send() {
        var end = 0
        for index in products.indices {
            let start = core.request.inputStart(of: index)
            if start > end { products[index].packInput(into: &core.request.bytes, at: start) }
            end = start
        }
        for helper in 0..<core.helperCount {
            core.send(to: helper, into: &port.outbox)
            port.flush()
        }
    }

    private mutating func complete(pool: any ParallelFor) {
        while !pool.isAbandoned {
            switch core.next(panelCount: leastPanelCount(for: pool), at: SystemClock.now()) {
            case .done: return
            case .wait(let until): port.wait(until: until)
            case .compute:
                list.removeAll()
                for slice in core.slices {
                    list.append(products[slice.matmul].slice(panels: slice.panels))
                }
                kernels.multiplyHere(&list, pool: pool)
            }
            Self.receive(from: &port, &core, products)
        }
    }

    private static func receive(
        from port: inout ExchangePort, _ core: inout ExchangeLeader,
        _ products: [PreparedProduct]
    ) {
        port.drain { bytes, _ in
            core.receive(bytes) { cell, values in
                products[cell.matmul].store(panel: cell.panel, row: cell.row, values)
            }
        }
    }
}
