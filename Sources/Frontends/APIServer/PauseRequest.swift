import Chats
import Circle
import Gateway
import Generating
import JSON
import MeshSession
import Platform
import Primitives
import Runtime
import Store

/// The owner's request to pause or resume one computer of the fleet.
struct PauseRequest {
    private let computer: NodeID
    private let isPaused: Bool

    init(_ body: [UInt8], isPaused: Bool) throws(GatewayError) {
        (computer, self.isPaused) = (try NodeID(parameter: "computer", of: body), isPaused)
    }

    /// Passes the request on. It may block briefly, on the local node.
    func perform(in fleet: FleetReport, _ service: AnswerService, _ settings: GatewaySettings)
        -> Result<GatewayReply, GatewayError>
    {
        let member = fleet.snapshot.members.first {
            $0.inventory.node == computer && $0.state != nil
        }
        let local = [ControlClient(path: settings.data.path), .service].first {
            $0.runningNode()?.id == computer
        }
        if let local {
            do { _ = try isPaused ? local.pause(until: nil) : local.resume() } catch {
                return .failure(GatewayError(.failed, "\(error)"))
            }
        } else if member?.inventory.isPausable == true {
            service.ask(computer, toPause: isPaused)
        } else {
            return .failure(
                member == nil
                    ? GatewayError(.notFound, "That computer is offline.")
                    : GatewayError(.forbidden, "Run bored pause or bored resume on that computer."))
        }
        return .success(GatewayReply(status: 202, body: "{}"))
    }
}

extension NodeID {
    /// Reads an ID that `/mesh` has listed from a request's body.
    init(parameter: String, of body: [UInt8]) throws(GatewayError) {
        guard body.count <= Limits.briefBodyByteCount,
            let text = try? JSONValue(parsing: body)[parameter]?.string,
            let id = Bytes32(hexadecimal: text)
        else {
            throw GatewayError(.invalidRequest, "Give an ID from /mesh.", parameter: parameter)
        }
        self.init(id)
    }
}
