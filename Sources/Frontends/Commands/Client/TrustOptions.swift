import Identity
import MeshNode
import MeshSession
import Primitives
import Runtime
import Store
import Trust

extension OptionSpecification {
    /// Options that control which nodes a client uses and how it verifies their results.
    static let trusting: [OptionSpecification] = [
        .init(
            .check, .value("WHEN"),
            "verify results on other nodes: none, spot, twice, or strangers, which spot-checks "
                + "nodes outside the local network", standard: "strangers"),
        .init(
            .trust, .list("NODE"), "full ID of a node to trust like this computer",
            variable: "trust"),
        .init(
            .region, .value("NAME"), "in a fleet, use only nodes certified for this region"),
        .init(
            .private, .flag,
            "run the first and last layers locally, or on the nodes given with --trust"),
        .init(
            .privateLayers, .value("N"),
            "private layers at each end (default: as many as fit in half of RAM, or 2 with --trust)"
        ),
    ]
}

extension Settings {
    /// The verification mode from `--check`, or from its alias in `bored batch`, `--twice`. Nil if
    /// the command has neither option.
    func check() throws(UsageError) -> TrustSettings.Check? {
        guard let word = string(.check) else { return nil }
        guard let check = TrustSettings.Check(rawValue: word.trimmingSpaces.lowercased()) else {
            throw UsageError("--check takes none, strangers, spot or twice, not '\(word)'.")
        }
        return flag(.twice) ? .twice : check
    }

    /// The layers that `--private` and `--private-layers` keep away from untrusted nodes.
    func privateLayerCount() throws(UsageError) -> PrivateLayerCount {
        guard flag(.private) || isSet(.privateLayers) else { return .none }
        let count = try integer(.privateLayers, in: 1...Limits.layerCount)
        guard list(.trust).isEmpty else { return .trusted(count ?? 2) }
        return count.map(PrivateLayerCount.local) ?? .fitting
    }

    /// The saved convictions, together with those of a running client, which may have failed to
    /// save them.
    func convictions(besides running: Convictions = Convictions()) throws -> Convictions {
        var all = try dataDirectory().convictions()
        all.merge(running)
        return all
    }

    /// Applies options such as `--check` and `--trust`, and the peer reputations stored in the data
    /// directory, to a client node's settings.
    func addTrust(to loop: inout NodeLoopSettings) throws {
        guard let check = try check() else { return }
        let directory = try dataDirectory()
        loop.directory = directory
        loop.warn = { Console.note("(\($0))") }
        loop.node.trust.check = check
        loop.node.trust.reputation = directory.reputation()
        loop.node.trust.trusted = try list(.trust).map { try NodeID(typed: $0, for: "--trust") }
        if case .trusted(let count) = try privateLayerCount() {
            loop.node.trust.privateLayerCount = count
        }
        guard let region = string(.region)?.trimmingSpaces.lowercased() else { return }
        if swarm.isFleet {
            loop.node.trust.region = region
        } else if typedNames.contains(.region) {
            // A region from the config file or the environment is meant for the local node.
            throw UsageError(
                "--region requires a fleet, whose certificates state each node's region. See bored "
                    + "fleet.")
        }
    }
}

extension NodeID {
    /// Parses a full node ID. A prefix is not enough, because an attacker could generate a match.
    init(typed word: String, for what: String) throws(UsageError) {
        guard let bytes = Bytes32(hexadecimal: word.trimmingSpaces.lowercased()) else {
            throw UsageError(
                "\(what) takes a full 64-digit node ID, as printed by bored key on that node, not "
                    + "'\(word)'."
            )
        }
        self.init(bytes)
    }
}

extension CheckOutcome {
    /// How a response was verified, as the value of `check` in JSON output.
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
        case .noWitness: "not checked (no second chain available)"
        case .trusted: "computed by trusted nodes"
        case .confirmed(0, _): "every step confirmed by a second chain"
        case .confirmed(let count, let doubted):
            "every step confirmed, overruling \(count) wrong chain\(count == 1 ? "" : "s") "
                + "involving "
                + doubted.map(\.short).joined(separator: " ")
        }
    }
}
