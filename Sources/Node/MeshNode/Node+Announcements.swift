internal import Gossip
internal import Identity
internal import Kademlia
internal import Pipelines
internal import Placement
package import Primitives
internal import Wire

/// The node's unsolicited announcements: state changes go to its neighbors at once, and provider
/// records go to the DHT periodically. Probes and keep-alives belong to `Gossip` and `Pipelines`.
extension Node {
    /// Signs and gossips the node's state if it has changed.
    mutating func publishState(at now: Instant) {
        guard !isTransient else {
            return pipelines.server.setHoldings(
                catalog.entries.map(\.holding), acceptsStages: !isLeaving, servesOthers: false)
        }
        updateDiskRooms(at: now)
        var state = gossip.ownState
        hosting.describe(in: &state)
        state.presence = announcedPresence
        state.activeRequestCount = stageCount
        let changed = state != gossip.ownState
        let isRoutine = hasLargeNeighborhood && state.differsOnlyInLoad(from: gossip.ownState)
        updateHoldings(state.holdings)
        backlogRunner.isDue = true
        if changed { gossip.setState(state, isRoutine: isRoutine, at: now, into: &outgoing) }
    }

    /// Tells the stage server which layers it may run, and which of them only for the owner.
    mutating func updateHoldings(_ announced: [Holding]? = nil) {
        pipelines.server.setHoldings(
            announced ?? gossip.ownState.holdings,
            acceptsStages: !isLeaving && (presence == .idle || !hosting.owners.isEmpty))
        pipelines.server.reserved = (hosting.layersReadyForOwner, hosting.owners)
    }

    /// Publishes provider records in the DHT, under each block of layers and under the model's
    /// name.
    mutating func publishAds(at now: Instant) {
        guard !isLearningSwarm(at: now) else {
            deadlines.publish = now + NodeSettings.adGatherTime
            return
        }
        let (interval, lifetime) = NodeSettings.adTimes(isFar: hosting.placement.isPartOfMore)
        deadlines.publish = now + random.jittered(interval)
        guard !isTransient, !isLeaving else { return }
        for holding in catalog.advertisableHoldings(isMetered: record.isMetered) {
            let near = holders(of: holding.model, at: now)
            let mayBeRare = !near.isWidespread && near.isFirstHolder(of: holding.layers)
            let holderCount = near.expectedHolderCount(
                of: holding.layers, nodeCountEstimate: kademlia.nodeCountEstimate)
            let chance = Double(NodeSettings.advertisersPerLayer) / Double(max(1, holderCount))
            topicLoad.publicationCount += mayBeRare ? 1 : min(1, chance)
            guard
                let (sequence, topics, isOptional) = hosting.catalog.advertise(
                    holding.model, expectedHolderCount: holderCount, mayBeRare: mayBeRare,
                    random: &random)
            else { continue }
            let ad = Ad(
                holding: holding, sequence: sequence, lifetimeSeconds: lifetime, record: record,
                keys: keys)
            kademlia.publish(ad, topics: topics, isOptional: isOptional, at: now, into: &outgoing)
        }
    }

    /// Whether a newcomer to a large swarm has yet to learn its size or its own neighbors. Until
    /// then it would take its layers for rare, and so would every other newcomer.
    private func isLearningSwarm(at now: Instant) -> Bool {
        guard deadlines.hasJustJoined(at: now) else { return false }
        let limit = settings.neighbourhoodLimit
        return kademlia.hasSizeSample
            ? nodeCountEstimate > 4 * limit && gossip.known.count < limit / 4
            : kademlia.tableCount >= Limits.bucketEntryCount
    }

    /// Makes the periodic publication due now, for a simulation that is shorter than its interval.
    package mutating func republish(at now: Instant) { deadlines.publish = now }

    /// Samples the number of running requests for each model, for layer placement and gossip.
    mutating func measureDemand(at now: Instant) {
        if host(at: now, { $0.measureDemand(given: $1) }) { deadlines.load.hasChanged = true }
        let announced = gossip.ownState.activeRequestCount
        guard deadlines.load.hasChanged || announced != stageCount else { return }
        guard !hasLargeNeighborhood || deadlines.isLoadDue(stageCount, after: announced, at: now)
        else { return }
        (stateChanged, deadlines.load) = (true, (now, false))
    }
}
