import Engine
import Exchanges
import Mailboxes
public import MeshNode
package import Placement
import Platform
public import Primitives
public import Sensors
public import Store
public import Tensors
import Transformers
import Trust
import Wire
public import Workloads

/// A node's settings, plus the machine resources that its event loop may use.
public struct NodeLoopSettings: Sendable {
    @Indirect public var node: NodeSettings
    /// The UDP address on which the node listens. Port 0 picks a free port.
    public var listen: PeerAddress
    public var threadCount: Int
    public var kernels: Kernels
    /// The memory limit for the KV caches of all requests combined.
    public var cacheByteLimit: Int
    /// Whether that limit stays the same while other programs need memory.
    public var isCacheFixed = true
    /// Where the KV caches of the household's own requests last, with the computer's policy.
    public var diskCache: DiskCache?
    /// The most tokens, prompt and response together, in a request whose layers run on this node.
    public var positionCountMaximum = Limits.longCachePositionCount
    /// The idle detection settings, which decide when the node works for others. Nil for a client,
    /// which never does.
    public var presence: PresenceSettings?
    /// The node's data directory, which stores a pause by the owner, the day's traffic count and
    /// peer reputations.
    public var directory: DataDirectory?
    /// Reports a warning to the user, whichever request caused it.
    public var warn: @Sendable (String) -> Void = { _ in }
    /// Opens the ledger for a node with these settings, or returns nil to keep none.
    public var openLedger: @Sendable (NodeLoopSettings) -> (any LedgerWriting)? = { _ in nil }
    /// Reports that the ledger can't be written, or can be again. If nil, these are warnings.
    public var logLedger: (@Sendable (String) -> Void)?
    /// The price of a kilowatt-hour, which the node saves in its ledger for `bored earnings`.
    public var price: Double?
    /// Whether the node runs layers only on CPU cores that no other program needs.
    public var isBackground: Bool
    /// Whether to request a port mapping from the local router.
    public var asksRouter = false
    /// Whose sandboxed programs the node runs.
    public var jobs = JobPermission.nobody

    public init(node: NodeSettings, listen: PeerAddress) {
        self.node = node
        self.listen = listen
        threadCount = 1
        kernels = Kernels(level: .detected)
        cacheByteLimit = Limits.cacheByteCountDefault
        presence = nil
        directory = nil
        isBackground = false
    }

    /// Gives a node the default budget, once its kernels and its share of experts are set.
    public mutating func useAvailableMemory(isCurated: Bool) {
        let total = MachineMemory.byteCount
        // A GPU that shares the RAM would make the node's own weights look like other programs.
        let sharesMemory = kernels.device != nil && kernels.device?.capacity == nil
        guard !sharesMemory, let available = MemoryReading()?.availableByteCount else {
            return node.memoryByteCount = total / (isCurated ? 4 : 2)
        }
        var ceiling = isCurated ? total / 4 : MemoryBudget.ceiling(of: total)
        // Which models keep experts on disk is decided once.
        if node.expertMemoryPercent < 100 {
            ceiling = MemoryBudget(total: total, available: available, ceiling: ceiling).offer
        }
        node.memoryByteCount = ceiling
        node.memoryBudget = MemoryBudget(total: total, available: available, ceiling: ceiling)
    }

    /// The budget in which a command or the server that starts now runs layers by itself. It is the
    /// one that a node would have.
    package static var clientBudget: MemoryBudget? {
        MemoryReading().map {
            MemoryBudget(
                total: $0.totalByteCount, available: $0.availableByteCount,
                ceiling: MemoryBudget.ceiling(of: $0.totalByteCount))
        }
    }

    /// The GPU whose memory adds to what the node offers. Experts that are read from disk never go
    /// to a GPU, so their slots would take that much more RAM.
    var offeredDevice: (any ComputeDevice)? {
        let isOffered = presence != nil && node.expertMemoryPercent == 100
        return isOffered && kernels.device?.capacity != nil ? kernels.device : nil
    }

    /// Creates what computes on a node's threads: its stages, and its parts in tensor-parallel
    /// groups.
    func computing(on pool: ThreadPool, answers: Mailbox<NodeLoop.LoopAnswer>)
        -> (StageEngine, GroupLeader, GroupHelper)
    {
        let leader = GroupLeader(beside: listen, mode: node.tensorParallelism, kernels: kernels) {
            answers.post(.exchanges($0))
        }
        var shared = kernels
        shared.group = leader
        let engine = StageEngine(
            kernels: shared, pool: pool, cacheByteLimit: cacheByteLimit, disk: diskCache,
            positionCountMaximum: positionCountMaximum)
        let helper = GroupHelper(
            beside: listen, kernels: kernels, pool: pool, isBackground: isBackground)
        return (engine, leader, helper)
    }

    /// A node's settings together with those that only its driver can supply.
    func completedNode(hasStore: Bool) -> NodeSettings {
        var settings = node
        // A curated swarm's node runs layers, and no jobs, training or other tasks.
        let isVolunteer = node.curatedSwarm != nil && presence != nil
        settings.taskSlotCount = hasStore && !isVolunteer ? threadCount : 0
        settings.ownerRules = ownerRules
        settings.restoresPrefixes = true
        settings.generates = hasStore && presence != nil
        settings.hasSlowPrompts = kernels.level == .sse4
        settings.cacheByteCount = cacheByteLimit
        settings.hasGPU = kernels.device != nil
        settings.deviceByteCount = UInt64(offeredDevice?.capacity ?? 0)
        settings.trust.tiebreakByteLimit = MachineMemory.byteCount / 2
        settings.layerWork = { try? ModelShape(decoding: $0.shape).layerWork }
        settings.ownerKeepTime = max(settings.ownerKeepTime, diskCache?.memoryOnlyTime ?? .zero)
        settings.layerNeeds = { manifest, positionCount, format in
            (try? ModelShape(decoding: manifest.shape))?.needs(
                ofLayers: manifest.layerPieces.map(\.byteCount), positionCount: positionCount,
                format: format)
        }
        settings.residentByteCounts = { manifest, percent in
            let sizes = manifest.layerPieces.map(\.byteCount)
            guard let shape = try? ModelShape(decoding: manifest.shape),
                shape.layerCount == sizes.count
            else { return nil }
            return sizes.enumerated().map { layer, size in
                UInt64(
                    shape.residentByteCount(ofLayer: layer, byteCount: Int(size), percent: percent))
            }
        }
        return settings
    }
}
