import Engine
import Identity
import Mailboxes
import MeshNode
import Platform
import Policies
import Presence
import Primitives
import Sensors
import Sessions
import Store
import Wire

/// Performs the effects with which a node obeys its fleet's policy.
extension NodeLoop {
    /// Gives the node the policy of its fleet that an earlier run saved.
    mutating func restorePolicy() {
        guard let fleet, let directory else { return }
        for policy in DataDirectory.policies(of: fleet, in: directory.path).all {
            boxedNode.value.publish(policy, at: SystemClock.now(), into: &outbox)
        }
    }

    mutating func start(_ effect: PolicyEffect) {
        switch effect {
        case .keep(let history): keep(history)
        case .limit(let rules):
            engine.pool.limit(threadCount: rules.threadLimit)
            let hours = rules.hours.map { Hours(start: $0.start, end: $0.end) }
            watch?.apply(FleetLimits(hours: hours, dailyByteLimit: rules.dailyByteLimit))
            fleetDailyByteLimit = rules.dailyByteLimit
        case .findManifest(let model):
            disk.submit { [store, answers] in
                guard let found = store?.model(model) else { return }
                answers.post(.disk(.manifestFound(found.signed)))
            }
        }
    }

    private func keep(_ history: PolicyHistory) {
        guard let fleet, let directory else { return }
        do { try directory.keep(history.all, of: fleet) } catch {
            warn("the fleet's policy is in force, but a restart will lose it: \(error)")
        }
    }
}

extension NodeLoopSettings {
    /// The hours, threads and daily traffic to which the owner limits a node.
    var ownerRules: NodeRules {
        var rules = NodeRules()
        rules.hours = (presence?.policy.hours ?? []).map { .init(start: $0.start, end: $0.end) }
        (rules.threadLimit, rules.dailyByteLimit) = (threadCount, presence?.policy.dailyByteLimit)
        return rules
    }
}
