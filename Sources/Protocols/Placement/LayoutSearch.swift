internal import Primitives
internal import Wire

/// Finds the cheapest layout: exactly for one order of the computers, by dynamic programming over
/// the layers, and among the orders that keep them near their stored layers.
struct LayoutSearch {
    /// The assumed rates of copying and of loading layers, in bytes per second.
    static let copyRate = 50e6
    private static let loadRate = 200e6
    /// The generated tokens over which a faster layout has to repay its setup.
    private static let tokenCount = 30_000.0
    /// The assumed seconds to recompute the KV caches of a computer whose layers change.
    private static let lostCacheTime = 30.0
    /// Closer costs are equal, so that rounding does not choose among equivalent layouts.
    private static let tolerance = 0.001

    /// What limits a share, besides a computer's memory and layer limit.
    private struct Rules {
        var fitsCache = false
        var fitsDisk = true
        var isHeld = false
        var usesSlowComputers = true
        /// How many times its own time a copy counts.
        var copyWeight = 1.0
    }

    private let layers: [LayerNeeds]
    private let computers: [LayoutComputer]
    /// The KV cache for which each layer must have room. The one in `layers` is only preferred.
    private let caches: [UInt64]?
    /// The seconds per token that a further computer must save, since it may also be turned off.
    private let stageTime: Double

    init(_ layers: [LayerNeeds], _ computers: [LayoutComputer], caches: [UInt64]?) {
        self.caches = caches
        let isMixed = computers.contains { !$0.hasSlowPrompts }
        let computers = computers.map { computer in
            var computer = computer
            if isMixed, computer.hasSlowPrompts {
                computer.capacity.weightsPerSecond /= .init(ChainSettings.slowPromptFactor)
            }
            return computer
        }
        (self.layers, self.computers) = (layers, computers)
        let weightCount = layers.reduce(0) { $0 + Double($1.weightCount) }
        stageTime = 0.02 * weightCount / (computers.map(\.speed).max() ?? 1)
    }

    /// The cheapest layout within the layers that the computers hold.
    var current: Layout? {
        cheapest(computers.sorted { $0.held < $1.held }, Rules(isHeld: true))
    }

    /// The client's computer alone, if it stores the model. That is never worth a wait for a copy.
    var local: Layout? {
        computers.lazy.filter(\.isLocal).compactMap { cheapest([$0], Rules()) }.first {
            $0.copiedByteCount == 0
        }
    }

    /// Whether any layout exists. Filling each computer in turn is faster than a search.
    var hasRoom: Bool {
        orders.contains { order in
            var end = 0
            for computer in order {
                forEachShare(of: computer, from: end, Rules(fitsDisk: false)) { share, _, _ in
                    end = share.upper
                }
            }
            return end == layers.count
        }
    }

    var best: Layout? { best(copyWeight: 1) }

    /// The cheapest layout for a model that can't run yet. The user waits for its copy, which
    /// therefore counts three times.
    var first: Layout? { best(copyWeight: 3) }

    /// The cheapest of the layouts that copy the least.
    var frugal: Layout? { best(copyWeight: 1e6) }

    private func best(copyWeight: Double) -> Layout? {
        let orders = orders
        // A computer with slow prompts is used only for a model that does not fit without it.
        let attempts = (computers.contains(where: \.hasSlowPrompts) ? [false, true] : [true])
            .flatMap {
                let plain = Rules(usesSlowComputers: $0)
                let fitsOne = computers.contains { cheapest([$0], plain) != nil }
                return [Rules(fitsCache: !fitsOne, usesSlowComputers: $0), plain]
            }
        // A computer that is given more than its disk holds tells its owner.
        for var rules in attempts + [Rules(fitsDisk: false)] {
            rules.copyWeight = copyWeight
            let found = orders.compactMap { cheapest($0, rules) }.min {
                $0.cost < $1.cost - Self.tolerance
            }
            guard var found else { continue }
            found.cost -= (copyWeight - 1) * Double(found.copiedByteCount) / Self.copyRate
            return found
        }
        return nil
    }

    /// Computers that store a part keep their order. Those with all layers, and those with none,
    /// are tried in every place. Each also goes first once, because first layers may be smaller.
    private var orders: [[LayoutComputer]] {
        var (whole, empty) = ([LayoutComputer](), [LayoutComputer]())
        var parts: [(middle: Int, computer: LayoutComputer)] = []
        for computer in computers {
            let stored = layers.indices.filter(computer.capacity.stores)
            let own = stored.isEmpty ? Array(computer.held.range) : stored
            if own.isEmpty {
                empty.append(computer)
            } else if own.count == layers.count {
                whole.append(computer)
            } else {
                parts.append((own[own.count / 2], computer))
            }
        }
        func inserting(_ block: [LayoutComputer], into order: [LayoutComputer])
            -> [[LayoutComputer]]
        {
            (0...(block.isEmpty ? 0 : order.count)).map {
                Array(order[..<$0]) + block + order[$0...]
            }
        }
        let fixed = parts.sorted { $0.middle < $1.middle }.map(\.computer)
        let orders = inserting(empty, into: fixed).flatMap { inserting(whole, into: $0) }
        return orders
            + orders[0].dropFirst().map { first in [first] + orders[0].filter { $0.id != first.id }
            }
    }

    private func cheapest(_ order: [LayoutComputer], _ rules: Rules) -> Layout? {
        // For each number of leading layers, their cheapest layout on the computers so far.
        var best = [Layout()] + [Layout?](repeating: nil, count: layers.count)
        for computer in order where rules.usesSlowComputers || !computer.hasSlowPrompts {
            for lower in layers.indices.reversed() {
                guard let before = best[lower] else { continue }
                forEachShare(of: computer, from: lower, rules) { share, cost, copied in
                    guard
                        before.cost + cost < (best[share.upper]?.cost ?? .infinity) - Self.tolerance
                    else {
                        return
                    }
                    var layout = before
                    layout.stages.append(ChainStage(id: computer.id, layers: share))
                    layout.cost += cost
                    layout.copiedByteCount += copied
                    best[share.upper] = layout
                }
            }
        }
        return best[layers.count]
    }

    private func forEachShare(
        of computer: LayoutComputer, from lower: Int, _ rules: Rules,
        _ visit: (LayerRange, _ cost: Double, _ copiedByteCount: UInt64) -> Void
    ) {
        let capacity = computer.capacity
        var (bytes, cache, copied) = (UInt64(0), UInt64(0), UInt64(0))
        var required: UInt64 = 0
        let kept = layers.indices.filter { computer.keepsLoaded && computer.loaded.contains($0) }
            .reduce(0) { $0 + layers[$1].byteCount }
        // Fractions of a millisecond differ from one measurement to the next.
        var time = stageTime + Double(computer.roundTrip.milliseconds) / 1_000
        for layer in (lower..<layers.count).prefix(capacity.layerLimit) {
            bytes += layers[layer].byteCount
            cache += layers[layer].cacheByteCount
            required += caches?[layer] ?? 0
            if !capacity.stores(layer) { copied += layers[layer].byteCount }
            time += Double(layers[layer].weightCount) / computer.speed
            guard bytes <= capacity.memoryByteCount, !rules.isHeld || computer.held.contains(layer),
                required <= capacity.cacheByteCount(beside: max(bytes, kept)),
                !rules.fitsDisk || copied <= capacity.diskByteCount,
                !rules.fitsCache
                    || cache <= min(capacity.cacheByteCount, capacity.usableByteCount.less(bytes))
            else { return }
            let share = LayerRange(lower, layer + 1)
            let displaced =
                bytes > capacity.freeByteCount
                ? capacity.memoryByteCount.less(capacity.freeByteCount) : 0
            var cost = Self.tokenCount * time + rules.copyWeight * Double(copied) / Self.copyRate
            cost += Double(displaced) / Self.loadRate
            if share != computer.held || displaced > 0 { cost += Self.lostCacheTime }
            visit(share, cost, copied)
        }
    }
}

extension LayoutComputer {
    fileprivate var speed: Double { Double(max(1, capacity.weightsPerSecond)) }
}
