import Circle
import Identity
import Membership
import MeshNode
import Networking
import Primitives
import Store

/// Keeps `node.json` current, from which this computer's commands learn about the running node.
struct NodeNotice {
    private var running: RunningNode
    private var written: RunningNode?
    private var problem: LocalNetwork.Problem?
    private var isMainlineReachable: Bool?
    private let directory: DataDirectory
    /// Whether the newest chat model of the fleet becomes the default. A node that is started by
    /// hand, or with `--model`, keeps to its own.
    private let followsNewestModel: Bool
    private let isHome: Bool
    private var isDelisted = false

    init(_ running: RunningNode, _ settings: Settings, in directory: DataDirectory) {
        (self.running, self.directory) = (running, directory)
        let isService = directory.path == Installation.path
        // The models that were added with `--service` are nobody's choice of a default.
        let added = isService ? ServedModels().digests.map(\.description) : []
        followsNewestModel = (isService || settings.mesh.isHome) && settings.list(.model) == added
        isHome = settings.mesh.isHome
    }

    mutating func update(_ node: borrowing Node, holding lock: borrowing DataLock) {
        if followsNewestModel {
            // In other fleets, the members are not one household.
            let id = node.id
            let copies = node.inventories.filter { isHome && !isDelisted || $0.node == id }.flatMap(
                \.copies)
            running.defaultModel =
                copies.filter { $0.kind == .chat && $0.isImported && !$0.isBuiltIn }
                .max { $0.stamp < $1.stamp }?.name
        }
        write(holding: lock)
    }

    /// Records what has changed in one turn of the node's loop.
    mutating func follow(
        _ node: borrowing Node, after events: [NodeEvent], in log: NodeLog,
        holding lock: borrowing DataLock
    ) {
        noteClones(of: node, holding: lock)
        note(isMainlineReachable: node.isMainlineReachable, in: log, holding: lock)
        if isHome, isDelisted == node.admission?.isMember(node.id) {
            isDelisted.toggle()
            update(node, holding: lock)
        }
        for case .inventoriesChanged in events { update(node, holding: lock) }
    }

    /// Records and logs a change in what hinders discovery on the local network.
    mutating func note(
        _ found: LocalNetwork.Problem?, of node: borrowing Node, in log: NodeLog,
        holding lock: borrowing DataLock
    ) {
        // The network is not why such a node meets nobody.
        let isApart = node.isSecluded ? true : node.memberList?.hasDeparted(node.id) == true
        let latest = isApart ? nil : found
        guard exchange(&problem, with: latest) != latest else { return }
        log.write(
            "local", latest.map { "\($0.sentence) \($0.remedy)" } ?? "network discovery has resumed"
        )
        running.warnings.removeAll { $0.subject == .localNetwork }
        if let latest {
            running.warnings.append(Finding(.localNetwork, .hint, latest.sentence, latest.remedy))
        }
        write(holding: lock)
    }

    /// Records and logs a change in whether rendezvous works.
    private mutating func note(
        isMainlineReachable latest: Bool?, in log: NodeLog, holding lock: borrowing DataLock
    ) {
        guard exchange(&isMainlineReachable, with: latest) != latest else { return }
        let warning = Finding(
            .rendezvous, .hint,
            "The BitTorrent DHT does not respond, so distant computers may be missing.",
            "Check that this network has IPv4 and allows BitTorrent, or use --peer."
        )
        running.warnings.removeAll { $0.subject == warning.subject }
        switch latest {
        case true:
            log.write(warning.title, "announced on the BitTorrent DHT")
            running.warnings.append(
                Finding(
                    .rendezvous, .hint, "On.",
                    "If a distant computer stays missing, give it a new code, or forward a port."))
        case nil: log.write(warning.title, "no longer uses the BitTorrent DHT")
        case false:
            log.write(warning.title, warning.text)
            running.warnings.append(warning)
        }
        write(holding: lock)
    }

    /// Records what the node's caretakers have found.
    mutating func note(
        curated: Finding?, _ access: AccessPatrol, _ sleep: borrowing SleepWatch,
        holding lock: borrowing DataLock
    ) {
        replace(.curatedSwarm, with: curated, holding: lock)
        replace(.accessFiles, with: access.warning, holding: lock)
        replace(.sleep, with: sleep.inhibitorWarning, holding: lock)
        replace(.wakeOnLAN, with: sleep.wakeWarning, holding: lock)
        if exchange(&running.closeCommand, with: access.closeCommand) != access.closeCommand {
            write(holding: lock)
        }
    }

    /// Records that two of a household's computers have the same key, until that is revoked.
    private mutating func noteClones(of node: borrowing Node, holding lock: borrowing DataLock) {
        guard isHome else { return }
        let ids = node.findings.clonedPeers + (node.findings.isKeyUsedElsewhere ? [node.id] : [])
        let warning = ids.first { node.memberList?.hasDeparted($0) == false }.map {
            Finding(
                .clonedDisk, .hint,
                "Two computers have had the ID \($0.short), and only one can work.",
                "Run bored invite --replace \($0.short) on a third, and join both with the long "
                    + "code.")
        }
        replace(.clonedDisk, with: warning, holding: lock)
    }

    private mutating func replace(
        _ subject: Finding.Subject, with latest: Finding?, holding lock: borrowing DataLock
    ) {
        guard running.warnings.first(where: { $0.subject == subject }) != latest else { return }
        running.warnings.removeAll { $0.subject == subject }
        if let latest { running.warnings.append(latest) }
        write(holding: lock)
    }

    private mutating func write(holding lock: borrowing DataLock) {
        if exchange(&written, with: running) != running {
            try? directory.announce(running, holding: lock)
        }
    }
}
