import Engine
import Mailboxes
import MeshNode
import Platform
import Primitives
import Store
import Tensors
import Wire

/// When a node next reads how much memory is available, and what it last told its engine.
struct MemoryWatch {
    fileprivate static let interval = Interval.milliseconds(500)

    fileprivate(set) var nextLook: Instant
    fileprivate var cacheLimit: CacheLimit
    fileprivate var servesOwner = false
    fileprivate let device: (any ComputeDevice)?
    fileprivate var thrashing = ThrashingDetector()
    /// The number of tokens computed by the last look, and until when they may stay cached.
    fileprivate var tokenCount: UInt64 = 0
    fileprivate var cachedUntil = Instant.origin
    fileprivate let cacheKeepTime: Interval

    init(_ settings: NodeLoopSettings) {
        device = settings.offeredDevice
        cacheKeepTime = settings.diskCache?.memoryOnlyTime ?? Limits.cacheKeepTimeDefault
        nextLook = settings.node.memoryBudget == nil && device == nil ? .never : .origin
        cacheLimit = CacheLimit(most: settings.cacheByteLimit, isFixed: settings.isCacheFixed)
    }
}

/// Shares the computer's memory with other programs, and its cores with the owner's requests.
extension NodeLoop {
    mutating func lookAtMemory(at now: Instant) {
        guard memory.nextLook <= now else { return }
        let tokenCount = engine.counters.rowsRun
        if exchange(&memory.tokenCount, with: tokenCount) != tokenCount {
            memory.cachedUntil = now + memory.cacheKeepTime
        }
        let isLight =
            node.ownState.memoryUsedMebibytes < 64 && !node.isWorkingForOthers
            && memory.cachedUntil <= now
        memory.nextLook = now + MemoryWatch.interval * (isLight ? 8 : 1)
        if let capacity = memory.device?.capacity {
            boxedNode.value.setDeviceMemory(UInt64(capacity), at: now, into: &outbox)
            relyOnDevice()
        }
        guard node.settings.memoryBudget != nil, let reading = MemoryReading() else { return }
        var available = memory.thrashing.availableByteCount(after: reading, at: now)
        // A curated swarm gets what the computer's first node leaves.
        if node.isCurated {
            let left = reading.availableByteCount
            available = min(available, left - min(left, MachineMemory.parentsMappedByteCount))
        }
        boxedNode.value.setAvailableMemory(available, at: now, into: &outbox)
        let room = Int(clamping: node.cacheRoom ?? .max)
        guard let limit = memory.cacheLimit.next(forRoom: room, isComputing: node.isServing),
            compute.submit({ [engine] in engine.setCacheLimit(limit) })
        else { return }
        memory.cacheLimit.byteCount = limit
    }

    func relyOnDevice() { memory.device?.rely(forByteCount: Int(clamping: node.overflowByteCount)) }

    /// Keeps the engine running for the owner while the computer is not idle.
    mutating func followOwner() {
        let servesOwner = node.isServingOwner
        guard exchange(&memory.servesOwner, with: servesOwner) != servesOwner else { return }
        compute.require { [engine] in engine.setServesOwner(servesOwner) }
    }

    func findForOwner(_ layers: LayerRange, of model: Digest) {
        // The client asks again if the queue is full.
        disk.submit { [store, answers] in
            let stored = store?.model(model).flatMap { stored in
                layers.upper <= stored.manifest.layerCount
                    && layers.range.allSatisfy { stored.isComplete[$0 + 1] } ? stored : nil
            }
            answers.post(.disk(.ownerModel(model, layers, stored?.signed)))
        }
    }
}
