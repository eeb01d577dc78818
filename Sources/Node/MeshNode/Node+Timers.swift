internal import Gossip
internal import Identity
internal import Kademlia
internal import Pipelines
internal import Primitives
internal import Sessions
internal import Wire

/// The timers that belong to the node itself rather than to a core.
struct NodeDeadlines: Sendable {
    var measure: Instant
    var publish: Instant
    var seeds: Instant
    /// When layer placement next receives the batched changes in the states of nearby nodes.
    var placement = Instant.never
    var far: Instant
    /// When the node last gossiped a change of its load alone, and whether there is another.
    var load = (toldAt: Instant.origin, hasChanged: false)
    /// When the node had its first session.
    var joinedAt = Instant.never
    /// When the node last noticed that it had slept.
    var wokeAt = Instant.origin

    init(start: Instant) {
        measure = start + NodeSettings.roundTripSampleInterval
        publish = start + NodeSettings.adPublishInterval
        seeds = start + NodeSettings.seedWait
        far = start + NodeSettings.farQuestionInterval
    }

    func hasJustJoined(at now: Instant) -> Bool {
        now.since(min(now, joinedAt)) < NodeSettings.adSettleTime
    }

    /// Whether a node with many neighbors may gossip a new load yet.
    func isLoadDue(_ count: Int, after announced: Int, at now: Instant) -> Bool {
        let isLarge = abs(count - announced) >= max(2, announced / 4) || count == 0
        let intervals = NodeSettings.crowdedLoadIntervals
        return now.since(load.toldAt) >= (isLarge ? intervals.large : intervals.small)
    }

    var earliest: Instant { min(min(min(measure, placement), far), min(publish, seeds)) }
}

/// The node's own timers: measurements, announcements and searches.
extension Node {
    var ownDeadline: Instant {
        min(min(directory.nextDeadline, hosting.releaseTime), searchDeadline, deadlines.earliest)
    }

    /// Notices from an overdue timer that the computer was suspended, or the process stopped. The
    /// clock keeps running in both cases, and peers must not be blamed for that time.
    mutating func excuseSleep(at now: Instant) {
        let due = max(deadlines.measure, deadlines.wokeAt)
        guard due + NodeSettings.leastSleepTime < now else { return }
        deadlines.wokeAt = now
        sessions.woke(at: now)
        pipelines.client.postpone(by: now.since(due), at: now)
        router.postpone(by: now.since(due), at: now)
    }

    mutating func fireOwn(at now: Instant, into outbox: inout Outbox) {
        for address in directory.takeDueBootstrapPeers(at: now) {
            sessions.inquire(address, at: now, into: &outbox)
        }
        if deadlines.measure <= now {
            deadlines.measure = now + NodeSettings.roundTripSampleInterval
            for peer in sessions.establishedPeers {
                guard let roundTrip = sessions.roundTrip(to: peer) else { continue }
                gossip.measured(roundTrip: roundTrip, to: peer, at: now)
            }
            measureDemand(at: now)
            keepStageStates(at: now)
            apply(deposits.expire(at: now), at: now)
            tendPolicyModels(at: now)
            host(at: now) { $0.restorePins(given: $1) }
            endStandingIn(at: now)
            host(at: now) {
                $0.unloadExpiredModels(given: $1)
                $0.storeMoreLayers(given: $1)
            }
            for id in router.ids { reviewLayout(for: id, at: now) }
            tendCuratedEnds(at: now)
            tendPieceRaces(at: now)
            tendMemberList(at: now, into: &outbox)
            seekMissingMembers(at: now, into: &outbox)
            reviewInventories(at: now)
            adoptAgreedAddress(at: now)
            tendAnchors(at: now, into: &outbox)
            seekSilentStages(at: now, into: &outbox)
            tendUplink(at: now)
            tendRendezvous(at: now, into: &outbox)
        }
        if deadlines.placement <= now { updatePlacement(at: now) }
        lookAtWantedLayers(at: now)
        refreshClientStates(at: now)
        if deadlines.publish <= now { publishAds(at: now) }
        if deadlines.far <= now { askFar(at: now) }
        hosting.releaseLayersIfDue(at: now)
        if deadlines.seeds <= now {
            deadlines.seeds = now + NodeSettings.seedInterval
            let seeds = directory.household.seeds(filledFrom: kademlia)
            if !seeds.isEmpty { emit(event: .keepSeeds(seeds)) }
        }
        if searchDeadline <= now {
            searchManifests(at: now)
            advanceRequests(at: now)
            apply(verifier.fire(at: now), at: now)
        }
    }

    /// When the node next has to retry a search for a manifest or for stages, or stop waiting for
    /// the attestations of a chain that returned a wrong result.
    private var searchDeadline: Instant {
        min(catalog.searches.nextDeadline, min(verifier.nextDeadline, router.nextDeadline))
    }
}
