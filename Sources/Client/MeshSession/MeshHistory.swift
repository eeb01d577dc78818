import MeshNode
public import Platform
public import Primitives
public import Wire

/// What successive health reports show together: events, requests and their speed.
public struct MeshHistory: Sendable {
    /// Something that happened to one or more nodes between two reports.
    public struct Event: Sendable {
        /// What happened.
        public enum Kind: Hashable, Sendable {
            case joined, left, fellSilent, resumed
            case paused(Presence)
            case loaded(LayerRange, model: String)
            /// The node replaced another in the middle of a request.
            case tookOver(LayerRange, model: String, isFailover: Bool)
        }

        public var time: WallTime
        public var kind: Kind
        public var nodeCount: Int
        /// The name of the first node.
        public var name: String
        fileprivate var node: NodeID
    }

    /// One request, as far as the watched nodes run it.
    public struct Chain: Sendable {
        /// How far the request is.
        public enum Phase: Hashable, Sendable {
            case readingPrompt
            /// Nil until the request has been seen twice.
            case responding(tokensPerSecond: Double?)
            case ended
        }

        public var model: Digest
        public var stages: [(name: String, layers: LayerRange)]
        public var phase: Phase
    }

    /// A stage that a node has reported, with its latest token counts.
    private struct Track {
        var node: NodeID
        var stage: StageActivity
        var readings: [(tokenCount: Int, at: Instant)]

        func tokensPerSecond(overLast count: Int) -> Double? {
            let used = readings.suffix(count + 1)
            guard let first = used.first, let last = used.last, first.at < last.at else {
                return nil
            }
            return Double(last.tokenCount - first.tokenCount) / last.at.since(first.at).seconds
        }
    }

    /// The number of reports over which speeds are averaged.
    private static let smoothingCount = 3
    private static let keptCount = (events: 100, rates: 120)

    /// The latest events, the oldest first.
    public private(set) var events: [Event] = []
    /// The running requests, and then those that have just ended.
    public private(set) var chains: [Chain] = []
    /// The tokens per second at each of the latest reports. Empty while no node reports its stages.
    public private(set) var rates: [Double] = []
    private var last: HealthReport?
    /// The times of the latest reports, back to the first query that a silent node has missed.
    private var times: [WallTime] = []
    private var tracks = OrderedTable<NodeID, (stages: [Track], at: Instant)>()

    public init() {}

    public var tokensPerSecond: Double? {
        let used = rates.suffix(Self.smoothingCount)
        return used.isEmpty ? nil : used.reduce(0, +) / Double(used.count)
    }

    public mutating func add(_ report: HealthReport, at time: WallTime) {
        var lines = OrderedTable<NodeID, HealthReport.NodeLine>()
        for line in report.nodes { lines[line.state.id] = line }
        let (takeovers, running) = followStages(in: report)
        let changes = last.map { Self.changes(from: $0, to: report) } ?? []
        times = (times + [time]).suffix(Limits.unansweredQueryCount + 1)
        var grouped = Set<Event.Kind>()
        let all = changes + takeovers
        for (line, kind) in all where grouped.insert(kind).inserted {
            let count = Set(all.filter { $0.1 == kind }.map(\.0.state.id)).count
            // Silence takes a while to notice, and began before the failover that it has caused.
            let start = kind == .fellSilent ? times[0] : time
            let later = events.firstIndex {
                kind == .fellSilent && $0.time.seconds >= start.seconds
            }
            events.insert(
                Event(
                    time: start, kind: kind, nodeCount: count, name: line.label, node: line.state.id
                ),
                at: later ?? events.count)
        }
        events = events.suffix(Self.keptCount.events)
        // A newcomer's name can arrive after its state.
        for (index, event) in events.enumerated() {
            events[index].name = lines[event.node]?.name ?? event.name
        }
        chains = Self.chains(of: running, in: report) { lines[$0]?.label ?? $0.short }
        last = report
    }

    // MARK: nodes

    private typealias Change = (HealthReport.NodeLine, Event.Kind)

    private static func changes(from old: HealthReport, to new: HealthReport) -> [Change] {
        let isWhole = !old.isPartial && !new.isPartial
        var before = OrderedTable<NodeID, HealthReport.NodeLine>()
        for line in old.nodes { before[line.state.id] = line }
        var changes: [Change] = []
        for line in new.nodes {
            guard let was = before.remove(line.state.id)?.state else {
                if isWhole || old.silentNodes.contains(line.state.id) {
                    changes.append((line, .joined))
                }
                continue
            }
            if was.isWorking != line.state.isWorking {
                changes.append((line, was.isWorking ? .paused(line.state.presence) : .resumed))
            }
            for holding in line.state.holdings
            where !holding.layers.isEmpty
                && was.holding(of: holding.model)?.layers != holding.layers
            {
                changes.append((line, .loaded(holding.layers, model: new.name(of: holding.model))))
            }
        }
        let gone = before.values.compactMap { line -> Change? in
            new.silentNodes.contains(line.state.id)
                ? (line, .fellSilent) : isWhole ? (line, .left) : nil
        }
        return gone + changes
    }

    // MARK: requests

    /// Updates the tracks and the rates. Returns the takeovers, and the stages of the nodes that
    /// have replied since the last report.
    private mutating func followStages(in report: HealthReport) -> ([Change], [Track]) {
        let before = exchange(&tracks, with: OrderedTable())
        var (takeovers, current, rate) = ([Change](), [Track](), 0.0)
        for line in report.nodes {
            guard let (stages, time) = line.activity else { continue }
            let (node, old) = (line.state.id, before[line.state.id])
            guard old?.at != time else {
                tracks[node] = old
                continue
            }
            let updated = stages.map { stage in
                let known = old?.stages.first { $0.stage.number == stage.number }
                if known == nil, old != nil, stage.origin != .opening {
                    let (name, isFailover) = (
                        report.name(of: stage.model), stage.origin == .failover
                    )
                    takeovers.append(
                        (line, .tookOver(stage.layers, model: name, isFailover: isFailover)))
                }
                // A stage that the last reply lacked has begun since.
                var readings = known?.readings ?? old.map { [(tokenCount: 0, at: $0.at)] } ?? []
                // Rejected draft tokens can lower the count.
                readings.append((max(stage.tokenCount, readings.last?.tokenCount ?? 0), time))
                return Track(
                    node: node, stage: stage, readings: readings.suffix(Self.smoothingCount + 1))
            }
            // Each stage counts with its share of the layers, so that a token counts once.
            for track in updated {
                guard let count = report.layerCount(of: track.stage.model) else { continue }
                let share = Double(track.stage.layers.count) / Double(max(1, count))
                rate += (track.tokensPerSecond(overLast: 1) ?? 0) * min(1, share)
            }
            tracks[node] = (updated, time)
            current += updated
        }
        rates = tracks.isEmpty ? [] : (rates + [rate]).suffix(Self.keptCount.rates)
        return (takeovers, current)
    }

    /// Links stages by their successors. Requests have no identifier here, but those that can be
    /// confused take the same route, and a node lists them in the order of their opening.
    private static func chains(
        of tracks: [Track], in report: HealthReport, name: (NodeID) -> String
    ) -> [Chain] {
        var waiting = OrderedTable<NodeID, [Track]>()
        let rank = { (track: Track) in (track.stage.layers.lower, track.node, track.stage.number) }
        let ordered = tracks.sorted { rank($0) < rank($1) }
        for track in ordered { waiting[track.node] = (waiting[track.node] ?? []) + [track] }
        func take(from node: NodeID?, where isWanted: (StageActivity) -> Bool) -> Track? {
            guard let node, let index = waiting[node]?.firstIndex(where: { isWanted($0.stage) })
            else { return nil }
            return waiting[node]?.remove(at: index)
        }
        var chains: [Chain] = []
        for start in ordered {
            guard let first = take(from: start.node, where: { $0 == start.stage }) else { continue }
            var links = [first]
            while let end = links.last?.stage,
                let next = take(
                    from: end.next,
                    where: {
                        ($0.model, $0.layers.lower, $0.hasEnded)
                            == (end.model, end.layers.upper, end.hasEnded)
                    })
            { links.append(next) }
            let stages = links.map { (name: name($0.node), layers: $0.stage.layers) }
            let layerCount = stages.reduce(0) { $0 + $1.layers.count }
            // A stage also ends when it is replaced, and its request goes on.
            guard !first.stage.hasEnded || layerCount == report.layerCount(of: first.stage.model)
            else { continue }
            let rate = links.compactMap { $0.tokensPerSecond(overLast: smoothingCount) }.max()
            let phase: Chain.Phase =
                if first.stage.hasEnded {
                    .ended
                } else if links.contains(where: { $0.stage.tokenCount > 0 }) {
                    .responding(tokensPerSecond: rate)
                } else { .readingPrompt }
            chains.append(Chain(model: first.stage.model, stages: stages, phase: phase))
        }
        return chains.filter { $0.phase != .ended } + chains.filter { $0.phase == .ended }
    }
}

extension HealthReport {
    fileprivate func name(of model: Digest) -> String {
        models.first { $0.digest == model }?.name ?? model.short
    }

    fileprivate func layerCount(of model: Digest) -> Int? {
        models.first { $0.digest == model }?.holderCounts.count
    }
}
