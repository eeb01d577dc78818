internal import Identity
internal import Primitives

/// Divides a worker's cores among its clients' tasks.
///
/// A free core goes to the client that has the fewest, and then to the one that has had the least
/// time. Tasks may take half an hour, so a client that has had little time also gets a core that is
/// in use: the other task is suspended meanwhile.
struct CoreSharing: Sendable {
    private struct Run: Sendable {
        let token: TaskToken
        let party: Party
        var isSuspended = false
        var suspendedTime = Interval.zero
    }

    /// The tasks that have started, including dropped ones whose end has yet to be reported.
    private var runs: [Run] = []
    /// The time that the clients with tasks have had, and when each last had a task.
    private var usage = OrderedTable<NodeID, (time: Interval, at: Instant)>()
    private var countedAt = Instant.origin

    func contains(_ token: TaskToken) -> Bool { runs.contains { $0.token == token } }
    func hasTask(ofOtherThan client: NodeID) -> Bool { runs.contains { $0.token.client != client } }
    mutating func remove(_ token: TaskToken) { runs.removeAll { $0.token == token } }

    private func time(of client: NodeID) -> Interval { usage[client]?.time ?? .zero }
    private var active: [Run] { runs.filter { !$0.isSuspended } }

    /// Charges the time since the last call to the clients whose tasks have run.
    mutating func count(at now: Instant) {
        let passed = now.since(exchange(&countedAt, with: now))
        usage.removeAll { client, own in
            now.since(own.at) > TaskSettings.leaseTime
                && !runs.contains { $0.token.client == client }
        }
        for (index, run) in runs.enumerated() {
            if run.isSuspended { runs[index].suspendedTime = run.suspendedTime + passed }
            guard usage.contains(run.token.client) || usage.count < Limits.taskGrantCount else {
                continue
            }
            let added = run.isSuspended ? .zero : passed
            usage[run.token.client] = (time(of: run.token.client) + added, now)
        }
    }

    /// Starts and resumes as many tasks as should run now.
    ///
    /// - Parameter ready: The tasks that could start, oldest first.
    /// - Returns: Those of them that have started.
    mutating func fill(
        _ slotCount: Int, from ready: [(token: TaskToken, party: Party, bundle: TaskBundle)],
        _ out: inout TaskOutput
    ) -> [TaskToken] {
        var (ready, started) = (ready, [TaskToken]())
        while true {
            let next = ready.indices.min { load(of: ready[$0].party) < load(of: ready[$1].party) }
            let client = next.map { ready[$0].token.client }
            if active.count >= slotCount {
                guard active.count == slotCount, runs.count < 2 * slotCount,
                    let victim = runs.indices.last(where: {
                        !runs[$0].isSuspended && yields(runs[$0], to: client)
                    })
                else { return started }
                setSuspended(true, at: victim, &out)
            } else if let index = runs.firstIndex(where: {
                $0.isSuspended && !yields($0, to: client)
            }) {
                setSuspended(false, at: index, &out)
                continue
            }
            guard let next else { return started }
            let (token, party, bundle) = ready.remove(at: next)
            runs.append(Run(token: token, party: party))
            started.append(token)
            out.emit(.work(.run(token, bundle)))
        }
    }

    /// Whether a task has to make way for a client's. New keys cost little, so each does only for
    /// a while.
    private func yields(_ run: Run, to client: NodeID?) -> Bool {
        guard let client, !active.contains(where: { $0.token.client == client }) else {
            return false
        }
        return run.suspendedTime < TaskSettings.smallJobTime
            && time(of: client) < TaskSettings.smallJobTime
            && time(of: client) + TaskSettings.preemptionLead < time(of: run.token.client)
    }

    private mutating func setSuspended(_ isSuspended: Bool, at index: Int, _ out: inout TaskOutput)
    {
        runs[index].isSuspended = isSuspended
        out.emit(.work(.setSuspended(runs[index].token, isSuspended)))
    }

    /// Orders clients for the next free core. Time beyond that of a small job counts alike, or a
    /// newcomer would have the cores until it had caught up with a night's work.
    private func load(of party: Party) -> (Int, Int, Interval, Instant) {
        let active = active
        return (
            active.count { $0.party.network == party.network }, active.count { $0.party == party },
            min(time(of: party.peer), TaskSettings.smallJobTime), usage[party.peer]?.at ?? .origin
        )
    }
}
