import Primitives
import Store

/// The findings about the local node's place in its mesh.
extension Diagnosis {
    static func mesh(_ mesh: MeshCondition) -> [Finding] {
        guard mesh.place != .none || mesh.hasPeers else {
            return [
                Finding(
                    .node, .hint, "Not running: this computer is only a client.",
                    "To serve others, start a node with \(Installation.startCommand).")
            ]
        }
        guard mesh.answers else { return [silence(mesh)] }
        var findings = [Finding(.node, .good, "Responding.")]
        if !mesh.isClosed, let network = network(mesh) { findings.append(network) }
        findings.append(neighbours(mesh))
        if mesh.unknownModelCount > 0 {
            findings.append(
                Finding(
                    .servedModels, .fault,
                    "\(mesh.unknownModelCount) not found on this computer or any known node.",
                    "Compare --model or BORED_MODELS with the names in bored health and bored "
                        + "model list."))
        }
        return findings
    }

    private static func silence(_ mesh: MeshCondition) -> Finding {
        if mesh.hasPeers {
            return Finding(
                .node, .fault, "No response from the --peer addresses.",
                "Check that a node in the same swarm is running there and that no firewall blocks "
                    + "UDP." + revocationHint(mesh))
        }
        guard mesh.place == .folder else {
            return Finding(
                .node, .fault, "The default port is in use, but no node responds.",
                "If the node is in another swarm, pass --swarm. If another program has the port, "
                    + "run bored node --listen [::]:7778.")
        }
        return Finding(
            .node, .fault, "Running, but not responding.", Installation.restartRemedy
        )
    }

    private static func revocationHint(_ mesh: MeshCondition) -> String {
        mesh.isFleet ? " A fleet's nodes also ignore members that were revoked." : ""
    }

    private static func neighbours(_ mesh: MeshCondition) -> Finding {
        // One of the user's computers may be off, unless a model needs it.
        let absence: Finding.Outcome = mesh.hasOtherComputers ? .hint : .fault
        if mesh.isCutOff {
            return Finding(
                .otherNodes, mesh.otherCount == 0 ? absence : .hint,
                "No bootstrap peer on the internet responds.",
                "Check that one is running, in the same swarm, and that this network allows "
                    + "outbound UDP. There is no fallback to TCP.")
        }
        if mesh.otherCount == 0, mesh.isInvited {
            return Finding(
                .otherNodes, absence, "No node responds at the invite code's addresses.",
                "Check that the computer that invited this one is running, or get a new code."
                    + revocationHint(mesh))
        }
        if mesh.otherCount == 0 {
            return Finding(
                .otherNodes, .hint, "None known.",
                "To pool computers, run bored invite here, and bored join on the others.")
        }
        let sentence = "\(mesh.reachedCount) of \(mesh.otherCount) reachable."
        guard mesh.reachedCount == 0 else { return Finding(.otherNodes, .good, sentence) }
        return Finding(
            .otherNodes, absence, sentence, "Allow outbound UDP on this computer and its network.")
    }
}
