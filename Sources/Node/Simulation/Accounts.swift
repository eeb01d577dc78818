internal import Accounting
internal import Identity
internal import MeshNode
public import Primitives
public import Wire

/// How a simulated node counts work. A dishonest one runs the production code with false numbers.
public enum Bookkeeping: Sendable {
    case honest
    /// A dishonest stage claims ten times its work.
    case overclaiming
    /// A dishonest client counts no work, and so never signs a voucher.
    case notSigning

    /// Gives every layer of a model about the work of one of Qwen3-4B's, or a multiple of that.
    var layerWork: @Sendable (ModelManifest) -> [LayerWork]? {
        let factor: UInt64 = self == .honest ? 1 : self == .overclaiming ? 10 : 0
        return { manifest in
            (0..<manifest.layerCount).map { layer in
                LayerWork(
                    weightCount: factor * 100_000_000, attentionCount: factor * 8_192,
                    window: layer % 2 == 0 ? nil : 64)
            }
        }
    }
}

/// The ledgers of all nodes of a simulated swarm that pays for work.
struct SimulatedAccounts {
    var settings = AccountingSettings()
    var terms: PaymentTerms?
    var work = OrderedTable<Int, WorkTally>()
    /// The highest voucher of each tab in any simulated node's ledger.
    var vouchers = OrderedTable<Digest, Voucher>()
}

/// What the ledgers of a simulated swarm hold at the end of a run.
public struct AccountsReport: Sendable {
    /// The terms under which a simulated swarm has paid for work.
    public var terms: PaymentTerms
    /// Each simulated node's ID, and its work as a stage by its own count.
    public var nodes: [(id: NodeID, work: WorkTally)] = []
    /// The highest voucher of each tab in any simulated node's ledger.
    public var vouchers: [Voucher] = []
    /// The bytes of all claims and vouchers, and of all pipeline messages, that the simulated nodes
    /// have sent since they last started.
    public var accountingByteCount: UInt64 = 0
    public var pipelineByteCount: UInt64 = 0
    public var world: WorldReport
}

extension World {
    /// Runs a simulation in which the first nodes send all requests, and reports what was paid.
    ///
    /// - Parameters:
    ///   - clientCount: The number of nodes that send requests. They hold no layers.
    ///   - gatewayCount: How many of the nodes that send requests are paid for by the operator.
    ///   - windowTokenCount: The tokens that a stage computes for a gateway without a voucher.
    ///   - bookkeeping: Returns how the node with a given index counts work.
    public static func accounts(
        _ settings: WorldSettings, clientCount: Int, gatewayCount: Int,
        windowTokenCount: Int? = nil, bookkeeping: (Int) -> Bookkeeping = { _ in .honest }
    ) -> AccountsReport {
        let world = World(settings)
        let terms = world.pay(gateways: world.nodes.prefix(gatewayCount))
        world.prompterCount = clientCount
        if let windowTokenCount { world.accounts.settings.windowTokenCount = windowTokenCount }
        for (index, node) in world.nodes.enumerated() {
            node.bookkeeping = bookkeeping(index)
            if index < clientCount { node.memoryByteCount = 0 }
        }
        var report = AccountsReport(terms: terms, world: world.run())
        // Let the last claims and vouchers arrive.
        world.verdict = nil
        world.run(for: .seconds(5))
        report.vouchers = world.accounts.vouchers.values
        for (index, node) in world.nodes.enumerated() {
            report.nodes.append((node.keys.id, world.accounts.work[index] ?? WorkTally()))
            report.accountingByteCount += node.machine?.sent.accounting ?? 0
            report.pipelineByteCount += node.machine?.sent.pipelines ?? 0
        }
        return report
    }

    /// Makes the operator pay for the work that some nodes ask for.
    @discardableResult
    func pay(gateways: ArraySlice<SimulatedNode>) -> PaymentTerms {
        let terms = PaymentTerms(
            currency: "EUR", rates: [.init(from: .first, price: 20_000, payout: 14_000)],
            gateways: gateways.map { .init(member: $0.keys.id) })
        accounts.terms = terms
        return terms
    }

    /// Adds a simulated node's latest work and vouchers to its ledger.
    func writeLedger(of index: Int) {
        guard let bookings = nodes[index].machine?.node.takeBookings(), !bookings.isEmpty else {
            return
        }
        var work = accounts.work[index] ?? WorkTally()
        work += bookings.work
        accounts.work[index] = work
        for voucher in bookings.vouchers
        where voucher.milliunits > accounts.vouchers[voucher.tabID]?.milliunits ?? 0 {
            accounts.vouchers[voucher.tabID] = voucher
        }
    }
}
