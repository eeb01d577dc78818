import Discovery
import Identity
import Mailboxes
import MeshSession
import Networking
import Platform
import Primitives
import Store

/// Expands `--join` for a curated swarm. The command gets a data directory of its own, so that it
/// can't offer the household's models to strangers, or take theirs for its own.
enum CuratedJoining {
    /// Stands for the code of the curated swarm that this computer has joined.
    private static let shorthand = "curated"

    /// Returns whether the options now name a curated swarm. Those of `bored node` never do.
    static func fill(
        _ values: inout [String: [String]], of command: CommandSpecification, in directory: String
    ) throws(UsageError) -> Bool {
        guard let line = values["join"]?.last, !line.isEmpty else { return false }
        let folders = [directory] + (values["data"] == nil ? [Installation.path] : [])
        let local = folders.map(CuratedSwarmFiles.init)
        let isShort = line.trimmingSpaces.lowercased() == shorthand
        guard let code = isShort ? local.compactMap(\.invitation).first : try Joining.read(line)
        else {
            throw UsageError("This computer is in no curated swarm. Run bored join CODE first.")
        }
        guard let swarm = code.curatedSwarm else { return false }
        guard command.name != "node" else {
            (values["lend"], values["join"]) = ([code.text], nil)
            return false
        }
        guard values["swarm"] == nil, values["fleet"] == nil else {
            throw UsageError("--join names a curated swarm, so omit --swarm and --fleet.")
        }
        let own = local.first { $0.node?.swarm == code.swarm }
        let folder = directory.isEmpty ? "" : "\(directory)/curated-clients/\(swarm.curator)"
        let earlier = folder.isEmpty ? nil : CuratedSwarmFiles.substitutes(in: folder)
        let known = own?.substitutes ?? own?.node.map { [$0.reachableAddress] } ?? earlier ?? []
        let addresses = known + code.addresses.filter { !known.contains($0) }
        // A server resolves the names again later. No other command should wait for a broken DNS.
        let needsNames = addresses.isEmpty || command.name == "serve"
        let hosts = needsNames ? code.hosts : code.hosts.filter(resolvesQuickly)
        values["peer", default: []] += addresses.map(\.description) + hosts
        guard values["peer"] != [] else {
            let isJoined = local.contains { $0.invitation?.swarm == code.swarm }
            throw UsageError(
                "This swarm's code has no address, so only a running node can find it. Run "
                    + (isJoined ? Installation.startCommand : "bored join CODE") + " first.")
        }
        values["curated-node"] = own.map { [$0.nodePath] }
        (values["join"], values["swarm"]) = ([code.text], [code.swarm])
        values["data"] = [folder]
        return true
    }

    private static func resolvesQuickly(_ host: String) -> Bool {
        let (result, done) = (Mailbox<Bool>(capacity: 1), Wakeup())
        try? PlainThread(name: "bored-names") {
            result.post((try? PeerName(host).addresses()) != nil)
            done.signal()
        }.detach()
        var isFound: Bool?
        done.wait(until: SystemClock.now() + .seconds(2)) {
            isFound = isFound ?? result.next()
            return isFound != nil
        }
        return isFound == true
    }
}

extension Settings {
    var curatedSwarm: CuratedSwarm? { joined()?.curatedSwarm }
}
