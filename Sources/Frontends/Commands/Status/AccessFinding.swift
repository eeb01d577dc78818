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
        let lent =
            !CuratedSwarmFiles(in: folder).hasJoined
            ? "" : " Strangers can run the curated swarm's models."
        switch Exposure(of: node, in: folder) {
        case .members: return Finding("access", .good, members(listing) + lent)
        case .open where !node.address.isLoopback:
            let who = node.swarm == .public ? "" : " and knows its swarm's name"
            return Finding(
                "access", .hint, "Anyone who can reach this computer\(who) can use it.",
                node.hasChosenMesh ? "" : "To keep it to your own, run bored invite.")
        case .local, .open:
            return Finding(
                "access", .good, "Only this computer's users can use your models." + lent)
        }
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
