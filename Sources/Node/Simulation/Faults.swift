internal import Accounting
internal import Gossip
internal import Identity
internal import MeshNode
public import Primitives
internal import Sessions
internal import Tasks
internal import Wire

/// The network faults, crashes and partitions to inject into a simulated swarm. They are drawn from
/// the simulation's seed, in ranges modeled on TigerBeetle's simulator.
public struct FaultPlan: Sendable, Equatable {
    /// The simulated network link between the two most distant nodes possible. Closer nodes have
    /// lower latency.
    public var link: SimulatedLink
    /// The mean time between node crashes across the whole simulated swarm, or nil for no crashes.
    public var crashInterval: Interval?
    /// The maximum downtime of a crashed node, which then restarts at a new address.
    public var downtimeMaximum: Interval
    /// The mean time between network partitions, or nil for no partitions.
    public var partitionInterval: Interval?
    public var partitionDurationMaximum: Interval

    /// A fault injection plan with network latency but no faults.
    public static let calm = FaultPlan(
        link: SimulatedLink(latency: .milliseconds(40), jitter: .milliseconds(2)),
        crashInterval: nil,
        downtimeMaximum: .zero, partitionInterval: nil, partitionDurationMaximum: .zero)

    /// A fault injection plan that models a home network, with negligible latency and no faults.
    public static let home = FaultPlan(
        link: SimulatedLink(latency: .zero, jitter: .microseconds(300)), crashInterval: nil,
        downtimeMaximum: .zero, partitionInterval: nil, partitionDurationMaximum: .zero)

    /// Draws a random fault injection plan. Only the packet loss rate is fixed by the caller.
    public static func drawn(
        from random: inout SeededRandom, nodeCount: Int, lossPerMillion: Int
    ) -> FaultPlan {
        let crashes = Interval.seconds(2 + random.below(20)) * 100 / max(100, nodeCount)
        // Reordering these draws would change the outcome of every seed.
        let (duplication, corruption) = (random.below(20_000), random.below(2_000))
        let link = SimulatedLink(
            latency: .milliseconds(20 + random.below(80)),
            jitter: .milliseconds(1 + random.below(20)), lossPerMillion: lossPerMillion,
            duplicationPerMillion: duplication, corruptionPerMillion: corruption)
        return FaultPlan(
            link: link,
            crashInterval: crashes, downtimeMaximum: .seconds(5 + random.below(20)),
            partitionInterval: random.below(2) == 0 ? nil : .seconds(30 + random.below(60)),
            partitionDurationMaximum: .seconds(5 + random.below(20)))
    }

    /// A copy of a fault injection plan with the same latency but no faults, for the phase in which
    /// the simulated swarm must recover.
    public var healed: FaultPlan {
        var plan = self
        plan.link = SimulatedLink(latency: link.latency, jitter: link.jitter)
        plan.crashInterval = nil
        plan.partitionInterval = nil
        return plan
    }
}

/// Fault injection in a simulated swarm: starting and crashing nodes, partitioning the network, and
/// ending all faults.
extension World {
    func start(_ index: Int) {
        let simulated = nodes[index]
        guard !simulated.isAlive else { return }
        indexOfAddress[simulated.address] = nil
        simulated.life += 1
        simulated.startedAt = now
        simulated.isPaused = false
        simulated.inbox = []
        simulated.address = ownAddress(of: index)
        indexOfAddress[simulated.address] = index
        simulated.nextWake = .never
        simulated.prompts = OrderedTable()
        simulated.caches = OrderedTable()
        simulated.kept = OrderedTable()
        var settings = NodeSettings(
            swarm: SwarmKey(name: "world"), firstSequence: now.nanoseconds / 1_000_000)
        settings.suite = simulated.keys.suite
        settings.puzzleBitCount = 0
        settings.sessions.puzzleBitCount = 0
        settings.memoryByteCount = simulated.memoryByteCount
        settings.layerLimit = simulated.layerLimit
        settings.trust = self.settings.trust
        settings.accounting = accounts.settings
        settings.layerWork = simulated.bookkeeping.layerWork
        if let count = self.settings.activeViewCount { settings.gossip.activeLimit = count }
        if let count = self.settings.neighbourhoodCount {
            settings.gossip.neighbourhoodLimit = count
        }
        settings.taskSlotCount = taskTime == nil ? 0 : 1
        if lightNodes != nil { settings.isCompletePeer = { !LightNodes.isLight($0) } }
        if simulated.isClient {
            (settings.flags, settings.neighbourhoodLimit) = (.transient, Limits.jobWorkerCount)
        }
        if self.settings.isHousehold { joinHousehold(simulated, &settings) }
        configure?(&settings)
        let isCurated = settings.curatedSwarm != nil
        simulated.machine = Machine(
            Node(
                keys: simulated.keys, addresses: [simulated.address], settings: settings,
                entropy: Bytes32(random: &random), seed: random.next(), at: now))
        simulated.downloads = []
        simulated.machine?.node.setPaymentTerms(accounts.terms)
        if !isCurated {
            simulated.machine?.node.addModel(
                model.manifest, pieces: simulated.disk.statuses,
                isServed: taskTime == nil && !self.settings.isHousehold && !simulated.isClient,
                at: now,
                into: &outbox)
        }
        if simulated.isMetered {
            simulated.machine?.node.setLine(isSpared: true, at: now, into: &outbox)
            simulated.machine?.node.setPresence(.meteredLine, at: now, into: &outbox)
        }
        simulated.machine?.node.meet(contacts(of: index), at: now, into: &outbox)
        simulated.machine?.node.meet(simulated.driver.saved.seeds, at: now, into: &outbox)
        performEffects(of: index)
    }

    /// Returns up to two running nodes as bootstrap peers, or node 0 if none is found.
    private func contacts(of index: Int) -> [PeerAddress] {
        if settings.isHousehold { return [World.address(0, life: 1)] }
        if settings.isInternet {
            // An invite code lists only publicly reachable nodes.
            let open = nodes.filter {
                $0.isAlive && $0.router == nil && !$0.isClient && $0 !== nodes[index]
            }
            return open.shuffled(using: &random).prefix(2).map(\.address)
        }
        var contacts: [PeerAddress] = []
        for _ in 0..<16 where contacts.count < 2 {
            let other = random.below(nodes.count)
            if other != index, nodes[other].isAlive { contacts.append(nodes[other].address) }
        }
        if contacts.isEmpty, index != 0 { contacts = [World.address(0, life: 1)] }
        return contacts
    }

    func crash() {
        let index = random.below(nodes.count)
        if nodes[index].isAlive {
            stop(index)
            crashCount += 1
            let downtime = random.interval(.seconds(1), plan.downtimeMaximum)
            queue.add(.restart(index: index), at: now + downtime)
        }
        if !isHealed, let interval = plan.crashInterval { schedule(.crash, about: interval) }
    }

    /// Disrupts a random node that is serving a stage: kills it, freezes it, or makes its owner
    /// return.
    func loseStage() {
        guard !isHealed, let interval = settings.stageLossInterval else { return }
        schedule(.loseStage, about: interval)
        let serving = nodes.indices.filter { nodes[$0].isAlive && !nodes[$0].caches.isEmpty }
        guard !serving.isEmpty else { return }
        let index = serving[random.below(serving.count)]
        stagesLostCount += 1
        switch random.below(3) {
        case 0:
            stop(index)
            crashCount += 1
            queue.add(
                .restart(index: index), at: now + random.interval(.seconds(1), .seconds(10)))
        case 1:
            setPresence(.foreignLoad, of: index, life: nodes[index].life)
            let back = now + random.interval(.milliseconds(100), .seconds(10))
            queue.add(.idle(index: index, life: nodes[index].life), at: back)
        default:
            nodes[index].pausedUntil = now + random.interval(.milliseconds(100), .seconds(10))
        }
        noteCoverage()
    }

    /// Sets whether a simulated node's computer is idle, unless the node has stopped or restarted
    /// since the change was scheduled.
    func setPresence(_ presence: Presence, of index: Int, life: Int) {
        guard nodes[index].life == life, nodes[index].isAlive else { return }
        nodes[index].machine?.node.setPresence(presence, at: now, into: &outbox)
        performEffects(of: index)
    }

    /// If a simulation event targets a frozen node, reschedules it for when the node resumes and
    /// returns true.
    func isPostponed(_ event: Event) -> Bool {
        let index: Int
        switch event {
        case .datagram(_, _, let to): index = indexOfAddress[to] ?? -1
        case .wake(let number, _), .task(_, let number, _): index = number
        default: return false
        }
        guard index >= 0, nodes[index].pausedUntil > now else { return false }
        let until = nodes[index].pausedUntil
        if case .wake(_, let life) = event {
            guard nodes[index].life == life, nodes[index].nextWake == now else { return true }
            nodes[index].nextWake = until
        }
        queue.add(event, at: until)
        return true
    }

    func stop(_ index: Int) {
        nodes[index].machine = nil
        nodes[index].driver.stop()
        promptsFailed += nodes[index].prompts.count
        nodes[index].prompts = OrderedTable()
        nodes[index].caches = OrderedTable()
        nodes[index].pausedUntil = .origin
        addToDigest(UInt64(index))
    }

    func partition() {
        guard !isHealed else { return }
        partitionCount += 1
        for node in nodes { node.side = random.below(3) == 0 ? 1 : 0 }
        let duration = random.interval(.seconds(1), plan.partitionDurationMaximum)
        queue.add(.rejoin, at: now + duration)
        if let interval = plan.partitionInterval { schedule(.partition, about: interval) }
    }

    /// Ends all injected faults and restarts every simulated node that is down.
    func heal() {
        isHealed = true
        healedAt = now
        plan = plan.healed
        for index in nodes.indices {
            nodes[index].side = 0
            nodes[index].pausedUntil = .origin
            if !nodes[index].isAlive {
                queue.add(.restart(index: index), at: now + .milliseconds(random.below(2_000)))
            }
        }
    }
}
