public import Primitives
import Store

/// What a computer's second node has done for a curated swarm since it started.
public struct CuratedCounters: NamedCounters, Hashable {
    public static let module = "curated"

    public var requests: UInt64 = 0
    public var tokens: UInt64 = 0
    /// Includes downloads from the hub.
    public var trafficByteCount: UInt64 = 0
    public var busyMilliseconds: UInt64 = 0
    public var millijoules: UInt64 = 0
    /// The size of its stored layers, which is no counter.
    public var diskByteCount: UInt64 = 0

    public init() {}

    public var named: KeyValuePairs<String, UInt64> {
        [
            "requests": requests, "tokens": tokens, "trafficByteCount": trafficByteCount,
            "busyMilliseconds": busyMilliseconds, "millijoules": millijoules,
        ]
    }

    /// All figures, as `bored counters` lists them.
    public var listing: ModuleCounters {
        var listing = ModuleCounters(Self.module, self)
        listing.counts.append(.init(name: "diskByteCount", value: diskByteCount))
        return listing
    }
}

extension ControlClient {
    /// Asks the second node beside this one. Nil if none runs.
    public func askCuratedCounters() -> CuratedCounters? {
        let files = CuratedSwarmFiles(in: path)
        let modules = ControlClient(path: files.nodePath).askCounters()
        guard let module = modules?.first(where: { $0.name == CuratedCounters.module }) else {
            return nil
        }
        func count(_ name: String) -> UInt64 { module.counts.first { $0.name == name }?.value ?? 0 }
        var counters = CuratedCounters()
        (counters.requests, counters.tokens) = (count("requests"), count("tokens"))
        counters.trafficByteCount = count("trafficByteCount")
        counters.busyMilliseconds = count("busyMilliseconds")
        counters.millijoules = count("millijoules")
        counters.diskByteCount = CuratedUsage(in: files.ledgerPath).latestDiskByteCount
        return counters
    }
}
