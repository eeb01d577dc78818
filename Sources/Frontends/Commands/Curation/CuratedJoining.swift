import Discovery
import Identity
import MeshNode
import MeshSession
import Policies
import Primitives
import Runtime
import Store
import Wire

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
        let addresses = (own?.node.map { [$0.reachableAddress] } ?? []) + code.addresses
        values["peer", default: []] += addresses.map(\.description)
        guard values["peer"] != [] else {
            let isJoined = local.contains { $0.invitation?.swarm == code.swarm }
            throw UsageError(
                "This swarm's code has no address, so only a running node can find it. Run "
                    + (isJoined ? Installation.startCommand : "bored join CODE") + " first.")
        }
        values["curated-node"] = own.map { [$0.nodePath] }
        (values["join"], values["swarm"]) = ([code.text], [code.swarm])
        values["data"] = [directory.isEmpty ? "" : "\(directory)/curated-clients/\(swarm.curator)"]
        return true
    }
}

extension Settings {
    var curatedSwarm: CuratedSwarm? { joined()?.curatedSwarm }

    /// Gives a node or client the newest catalog on this computer, and deletes the models that have
    /// left it, whose names others may now have.
    func addCatalog(of swarm: CuratedSwarm, to loop: inout NodeLoopSettings) throws {
        let directory = try dataDirectory()
        (loop.node.curatedSwarm, loop.directory) = (swarm, directory)
        if let path = string("curated-node") {
            try directory.keep(
                DataDirectory.policies(of: swarm.signer, in: path).all, of: swarm.signer)
        }
        guard let policy = DataDirectory.policy(of: swarm.signer, in: directory.path),
            let catalog = try? CuratedCatalog(in: policy)
        else { return }
        let store = ModelStore(in: directory)
        for model in store.models() where !model.isKept && catalog[model.manifest.digest] == nil {
            try store.delete(model.manifest.digest)
        }
    }
}
