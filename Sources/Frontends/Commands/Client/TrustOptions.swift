import Identity
import MeshNode
import Primitives
import Runtime
import Trust

extension OptionSpecification {
    /// Whom a prompter lets compute, and what it believes of them.
    static let trusting: [OptionSpecification] = [
        .init(
            "check", .value("WHEN"),
            "compare results with those of other nodes: none, spot, twice, or strangers, which is "
                + "spot for nodes outside of this network", standard: "strangers"),
        .init(
            "trust", .list("NODE"), "a node that is believed like this computer, by its whole id",
            plural: "trust"),
        .init(
            "region", .value("NAME"), "in a fleet: ask only nodes that are certified there"),
    ]
}

extension Settings {
    /// Adds what the options and the data folder say of peers.
    func addTrust(to loop: inout NodeLoopSettings) throws {
        guard let word = string("check") else { return }
        guard let check = TrustSettings.Check(rawValue: word.trimmingSpaces.lowercased()) else {
            throw UsageError("--check takes none, strangers, spot or twice, not '\(word)'.")
        }
        let directory = try dataDirectory()
        loop.directory = directory
        loop.warn = { Console.note("(\($0))") }
        loop.node.trust.check = check
        loop.node.trust.reputation = directory.reputation()
        loop.node.trust.trusted = try list("trust").map { try NodeID(typed: $0, for: "--trust") }
        loop.node.trust.privateLayerCount = try PrivatePrompt.trustedLayerCount(self)
        guard let region = string("region")?.trimmingSpaces.lowercased() else { return }
        if Fleet(swarm: try swarmName()) != nil {
            loop.node.trust.region = region
        } else if typedNames.contains("region") {
            // In a file or in the environment it is meant for this computer's node.
            throw UsageError(
                "--region takes a fleet, whose certificates say where nodes are: see bored fleet.")
        }
    }
}

extension NodeID {
    /// A whole id: somebody could make another one that begins alike.
    init(typed word: String, for what: String) throws(UsageError) {
        guard let bytes = Bytes32(hexadecimal: word.trimmingSpaces.lowercased()) else {
            throw UsageError(
                "\(what) takes all 64 digits of a node's id, as bored key prints it there, "
                    + "not '\(word)'."
            )
        }
        self.init(bytes)
    }
}

extension CheckOutcome {
    /// For programs.
    var word: String {
        switch self {
        case .unchecked: "unchecked"
        case .noWitness: "no second chain"
        case .trusted: "trusted"
        case .confirmed: "confirmed"
        }
    }

    var sentence: String {
        switch self {
        case .unchecked: "not checked"
        case .noWitness: "not checked for want of a second chain"
        case .trusted: "computed by trusted nodes"
        case .confirmed(0, _): "every step confirmed by a second chain"
        case .confirmed(let count, let doubted):
            "every step confirmed, against \(count) wrong chain\(count == 1 ? "" : "s") with "
                + doubted.map(\.short).joined(separator: " ")
        }
    }
}
