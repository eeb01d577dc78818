internal import Pipelines
public import Primitives
internal import Tasks
internal import Trust
public import Wire

/// Gives the computer back when it stops being idle or the node shuts down, and resumes work when
/// it is idle again.
extension Node {
    /// Applies a new presence from the idle sensors. A node that stops being idle migrates or ends
    /// its stages, releases its layers and stops downloading for others. When it is idle again, it
    /// chooses layers as it does at startup. Its owner's requests are unaffected.
    public mutating func setPresence(
        _ presence: Presence, at now: Instant, into outbox: inout Outbox
    ) {
        precondition(presence != .leaving, "Node.beginLeaving and Node.leave say goodbye for good")
        if presence != sensedPresence, sensedPresence != .leaving {
            let wasIdle = self.presence == .idle
            sensedPresence = presence
            note(.presence(presence))
            dismissTasks()
            dismissLeaders()
            if self.presence == .idle { dismissStages(at: now) }
            if wasIdle, self.presence != .idle { reclaim(at: now) }
            if !wasIdle, self.presence == .idle { host(at: now) { $0.resume(given: $1) } }
            stateChanged = true
        }
        settle(at: now, into: &outbox)
    }

    /// Starts a graceful shutdown: stages migrate while they keep serving, and new work is refused.
    /// Call `leave` when `stageCount` is 0, or at `deadline`.
    public mutating func beginLeaving(
        until deadline: Instant, at now: Instant, into outbox: inout Outbox
    ) {
        if presence == .idle || isServingOwner {
            pipelines.server.migrateAll(
                computeUntil: deadline, until: deadline, at: now, into: &outgoing)
        }
        sensedPresence = .leaving
        dismissTasks()
        dismissLeaders()
        stateChanged = true
        settle(at: now, into: &outbox)
    }

    /// Whether the node is running a stage or a task, or downloading or loading layers.
    public var isWorkingForOthers: Bool { isServing || catalog.isBusy }

    /// Whether the node is running a stage or a task.
    public var isServing: Bool { stageCount > 0 || tasks.isWorkingForOthers }

    /// Whether the computer is idle, and if not, why, whatever the node still does for its circle.
    public var presenceForStrangers: Presence { sensedPresence }

    /// Hands over the stages of the clients that may no longer use this node, and keeps the layers
    /// for the others.
    private mutating func dismissStages(at now: Instant) {
        let unwanted = Set(
            pipelines.server.entries.filter {
                !permits(.continueWork, by: $0) && !hosting.owners.contains($0)
            })
        pipelines.server.migrate(
            computeUntil: now + NodeSettings.reclaimServeTime,
            until: now + NodeSettings.reclaimKeepTime, at: now, into: &outgoing,
            isMeant: unwanted.contains)
    }

    private mutating func reclaim(at now: Instant) {
        host(at: now) { $0.claimRunningLayersForOwner(given: $1) }
        updateHoldings()
        pipelines.server.migrate(
            computeUntil: now + NodeSettings.reclaimServeTime,
            until: now + NodeSettings.reclaimKeepTime, at: now, into: &outgoing
        ) { [clients = hosting.owners] in !clients.contains($0) }
        host(at: now) { $0.suspend(given: $1) }
    }
}
