import Identity
import JSON
import Membership
import Platform
import Primitives
import Store

extension Finding {
    /// Says in one line who can use this computer. Nil if it runs no node.
    static func access(_ settings: Settings, _ listing: FleetListing) -> Finding? {
        guard let directory = try? settings.dataDirectory(),
            let node = settings.askedNode(directory)
        else { return nil }
        let folder = directory.runningNode() == nil ? Installation.path : directory.path
        let files = CuratedSwarmFiles(in: folder)
        let lent =
            !files.hasJoined || AccessAudit(of: folder).hasEndedLending
            ? "" : " Strangers can run the curated swarm's models."
        switch Exposure(of: node, in: folder) {
        case .members: return Finding("access", .good, members(listing) + lent)
        case .open where !node.address.isLoopback:
            if let command = node.closeCommand { return undecided(closing: command) }
            let who = node.swarm == .public ? "" : " and knows its swarm's name"
            return Finding("access", .hint, "Anyone who can reach this computer\(who) can use it.")
        case .local, .open:
            return Finding(
                "access", .good, "Only this computer's users can use your models." + lent)
        }
    }

    /// Says that the computer is open without having been told to be.
    static func undecided(closing command: String) -> Finding {
        Finding(
            "access", .hint,
            "Anyone who can reach this computer can use it, although you have not chosen that.",
            "To close it, run \(command).")
    }

    /// The removals that some computers have yet to confirm, and the models that went with former
    /// members.
    static func departures(_ listing: FleetListing) -> [Finding] {
        let fleet = FleetListing.Row(json: listing.json)
        let pending = listing.json["pending"].map(FleetListing.Row.init).map {
            Finding(pending: $0.names("removals"), on: $0.names("computers"))
        }
        // One of which parts are left is a model that can't run.
        let lost = fleet.rows("lostModels").filter { model in
            !listing.models.contains { $0.name == model.name }
        }.map { model in
            Finding(
                model.name, .hint, "Its only copy went with \(model.text("computer")).",
                "\(model.text("remedy")) To forget it, run bored rm \(shellQuoted(model.name)).")
        }
        return (pending.map { [$0] } ?? []) + lost.prefix(8)
    }

    static func abridged(_ names: [String]) -> String {
        names.prefix(8).joined(separator: ", ")
            + (names.count > 8 ? " and \(names.count - 8) more" : "")
    }

    init(pending removals: [String], on computers: [String]) {
        let list = Self.abridged
        let (has, admits, it) =
            computers.count == 1 ? ("has", "admits", "it") : ("have", "admit", "them")
        self.init(
            "pending", .hint,
            "\(list(computers)) \(has) yet to confirm the removal of \(list(removals)), and "
                + "\(admits) \(removals.count == 1 ? "it" : "them") until then.",
            "Turn \(it) on while another computer of the fleet is on, or revoke \(it) too.")
    }

    private static func members(_ listing: FleetListing) -> String {
        let fleet = FleetListing.Row(json: listing.json)
        let (clients, codes) = (fleet.rows("clients"), fleet.rows("codes"))
        var sentence = "Only your fleet can use this computer"
        if !clients.isEmpty {
            let names = clients.map(\.name).joined(separator: ", ")
            sentence +=
                " (also \(clients.count > 3 ? "\(clients.count) more" : names), without a node)"
        }
        guard let code = codes.first else { return sentence + "." }
        let expiry = MemberListing.expiry(
            UInt64(clamping: code.number("expires")), at: SystemClock.wallSeconds())
        let which =
            codes.count == 1
            ? "the code \(code.name), which \(expiry)"
            : "one of \(codes.count) codes: see bored fleet list"
        return "\(sentence), and whoever has \(which)."
    }
}
