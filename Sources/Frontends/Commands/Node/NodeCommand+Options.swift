import Devices
import Discovery
import Identity
import Membership
import MeshNode
import Placement
import Platform
import Presence
import Primitives
import Runtime
import Sensors
import Store
import Tensors
import Wire

/// The options of `bored node`, and the settings that they stand for.
extension NodeCommand {
    static let specification = CommandSpecification(
        "node", "run a node that shares this computer with the mesh",
        options: [
            .init(
                .listen, .value("ADDR:PORT"),
                "address to listen on; [::] covers IPv6 and IPv4, and port 0 picks a free port",
                standard: "[::]:7777"),
            .init(
                .advertise, .list("ADDR:PORT"),
                "public address, if the node cannot detect it: a published or forwarded port",
                variable: "advertise"),
            .init(.noPortMapping, .flag, "don't ask the router for a port mapping"),
            .init(.noRelay, .flag, "don't relay traffic between other peers"),
            .init(.wakeOnLAN, .flag, "let your fleet wake this computer when a request needs it"),
            .peers, MainlineAccess.option, .swarm, .data, SharedData.option,
            .init(
                .name, .value("NAME"),
                "name that your other computers see (default: the fleet member's, or the host "
                    + "name)",
                variable: "node-name"),
            .init(
                .noSharedModels, .flag,
                "serve only --model, whatever the fleet or its policy asks for"),
            .init(
                .model, .list("NAME"),
                "model to serve, by name or digest (default: the built-in model)"),
            .init(
                .memory, .value("SIZE"),
                "memory for weights (default: what other programs leave, up to 75% of RAM)"),
            .init(
                .expertMemory, .value("PERCENT"),
                "for MoE models larger than --memory: keep this share of each layer in memory, "
                    + "and read the other experts from disk", standard: "100"),
            .init(
                .disk, .value("SIZE"),
                "disk space for models fetched from peers (default: unlimited)"
            ),
            .init(.layers, .value("N"), "maximum layers to run per model, or a share such as 50%"),
            .init(
                .cache, .value("SIZE"),
                "memory for KV caches (default: what weights leave, or half of --memory)"
            ),
            .init(
                .keep, .value("SECONDS"),
                "how long a request's KV cache stays in memory; if set, this computer keeps none "
                    + "on disk",
                standard: "600"),
            .init(.region, .value("NAME"), "this computer's region, up to 8 characters"),
            .jobs, .threads, .kernel, .tensorParallel,
        ] + CuratedNodeOptions.limits + OptionSpecification.policy + OptionSpecification.watching
            + [.config, .json],
        notes: [
            "SIGTERM and SIGINT shut the node down gracefully."
        ])

    static func loopSettings(
        _ settings: Settings, _ directory: DataDirectory, firstSequence: UInt64, log: NodeLog
    ) throws -> NodeLoopSettings {
        var node = NodeSettings(
            swarm: settings.swarm.key, firstSequence: firstSequence)
        node.software = settings.software
        node.diskByteLimit = try settings.byteCount(.disk).map { UInt64($0) }
        (node.layerLimit, node.placement.layerPercent) = try settings.layerLimit()
        node.region = settings.string(.region) ?? ""
        guard node.region.utf8.count <= 8, node.region.utf8.allSatisfy({ (32..<127).contains($0) })
        else {
            throw UsageError("--region takes at most eight printable ASCII characters.")
        }
        guard let listen = try settings.address(.listen) else {
            throw UsageError("--listen takes an address such as [::]:7777.")
        }
        node.advertisedAddresses = try settings.advertisedAddresses()
        if let code = settings.mesh.code, code.admitsToFleet {
            node.rendezvousSecret = code.rendezvousSecret
        }
        node.isRelay = !settings.flag(.noRelay)
        var loop = NodeLoopSettings(node: node, listen: listen)
        loop.asksRouter =
            !settings.flag(.noPortMapping) && node.advertisedAddresses.isEmpty
            && !settings.isClosed(directory)
        loop.threadCount = try settings.threadCount()
        loop.kernels = try settings.kernels()
        loop.node.tensorParallelism = try settings.tensorParallelism()
        loop.node.expertMemoryPercent = try settings.percentage(.expertMemory, in: 1...100) ?? 100
        loop.jobs = try settings.jobPermission()
        try setMemory(of: &loop, settings)
        let seconds = try settings.integer(.keep, in: 0...Limits.cacheKeepSecondsMaximum)
        let keepSeconds = settings.isSet(.keep) ? seconds : nil
        loop.diskCache = DiskCache(in: directory)
        do { try loop.diskCache?.setMemoryOnly(seconds: keepSeconds) } catch {
            log.write("cache", "--keep may not be obeyed on this computer: \(error)")
        }
        var presence = try settings.presence()
        presence.watts = try settings.watts()
        presence.threadCount = loop.threadCount
        presence.group = try settings.group()
        let watchesGPU =
            [.auto, .circle].contains(presence.policy.mode)
            || !presence.policy.explicitLimits.isDisjoint(with: [.foreignLoad, .tooWarm])
        if let device = loop.kernels.device as? Device, watchesGPU {
            presence.card = GPUMonitor(device, presence: presence)
        }
        loop.presence = presence
        loop.price = try settings.price()
        loop.directory = directory
        loop.warn = { log.write("model", $0) }
        loop.logLedger = { log.write("ledger", $0) }
        loop.isBackground = presence.policy.mode.hasLowPriority
        return loop
    }

    /// Applies `--memory` and `--cache`, or their defaults.
    private static func setMemory(of loop: inout NodeLoopSettings, _ settings: Settings) throws {
        let memory = try settings.byteCount(.memory).map { UInt64($0) }
        let whole = MachineMemory.byteCount
        let cache = try settings.byteCount(.cache)
        if let memory {
            loop.node.memoryByteCount = memory
        } else {
            loop.useAvailableMemory(isCurated: settings.curatedSwarm != nil)
        }
        loop.isCacheFixed = cache != nil
        if let cache { loop.node.memoryBudget?.leastCacheByteCount = UInt64(cache) }
        let least = Limits.cacheByteCountDefault
        let share = min(Int(whole / 4), max(least, Int(clamping: loop.node.memoryByteCount / 2)))
        // A budget that follows other programs lets KV caches have whatever the weights leave.
        let isPooled = loop.node.memoryBudget != nil && settings.curatedSwarm == nil
        loop.cacheByteLimit = cache ?? (isPooled ? Int(MemoryBudget.ceiling(of: whole)) : share)
        loop.node.bufferByteLimit = Limits.bufferByteCount(
            beside: cache ?? min(share, least))
    }
}

extension OptionSpecification {
    /// Options for monitoring a node: access by other users, metrics and energy cost.
    static let watching: [OptionSpecification] = [
        .init(
            .group, .value("NAME"),
            "let members of this group pause the node and read its counters"),
        .init(
            .metrics, .value("ADDR:PORT"),
            "serve Prometheus metrics at /metrics on this address; a bare port binds to 127.0.0.1"),
        .watts, .price,
    ]
}

extension Settings {
    /// The limit that `--layers` sets: a number of layers, or a percentage of each model's.
    func layerLimit() throws -> (count: Int?, percent: Int) {
        string(.layers)?.hasSuffix("%") == true
            ? (nil, try percentage(.layers, in: 1...100) ?? 100)
            : (try integer(.layers, in: 0...Limits.layerCount), 100)
    }

    func group() throws -> UserGroup? {
        guard let name = string(.group) else { return nil }
        guard let group = UserGroup(named: name) else {
            throw UsageError(
                "--group takes a group on this machine, but '\(name)' does not exist.")
        }
        return group
    }

    /// The address from `--metrics`. A bare port binds to loopback, as metrics are rarely public.
    func metricsAddress() throws -> PeerAddress? {
        guard let text = string(.metrics) else { return nil }
        guard let address = PeerAddress(UInt16(text) == nil ? text : "127.0.0.1:" + text) else {
            throw UsageError("--metrics takes an address such as 127.0.0.1:9777, not '\(text)'.")
        }
        return address
    }
}
