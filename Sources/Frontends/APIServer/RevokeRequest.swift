import Gateway
import Generating
import Identity
import MeshSession
import Platform
import Primitives

/// The owner's request to shut a computer or an invite code out of a household's fleet.
struct RevokeRequest {
    private let id: NodeID

    init(_ body: [UInt8]) throws(GatewayError) { id = try NodeID(parameter: "id", of: body) }

    func perform(in fleet: FleetSnapshot, _ service: AnswerService)
        -> Result<GatewayReply, GatewayError>
    {
        guard var list = fleet.list, let id = list.entry(ofNode: id)?.id ?? list.code(id)?.id
        else {
            return .failure(GatewayError(.notFound, "No computer or code has that ID."))
        }
        guard id != fleet.ownMember else {
            return .failure(GatewayError(.forbidden, "To take this computer out, run bored leave."))
        }
        list.revoke(id, at: SystemClock.wallSeconds())
        if let older = list.outdated.first {
            let sentence =
                "\(older.label) has an older version, and would not learn of this. Update it, or "
                + "run bored revoke."
            return .failure(GatewayError(.forbidden, sentence))
        }
        service.publish(list)
        return .success(GatewayReply(status: 202, body: "{}"))
    }
}
