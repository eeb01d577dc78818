public import Discovery
import JSON
public import Pairing
public import Platform
public import Primitives

/// Has the running node offer long codes under short ones.
extension ControlClient {
    /// Throws unless the node can open another offer.
    public func requirePairing() throws(DataError) { _ = try result(of: .check) }

    /// Has the node hand a long code to the first computer that comes with the returned short one.
    public func offer(_ invitation: Invitation) throws(DataError) -> ShortCode {
        guard let code = ShortCode(in: try result(of: .offer(invitation))) else {
            throw Self.silence
        }
        return code
    }

    /// The ID of the long code behind a short one. Nil unless this node has offered it.
    public func listedCode(of code: ShortCode) -> NodeID? {
        (try? result(of: .find(code))).flatMap { Bytes32(hexadecimal: $0) }.map { NodeID($0) }
    }

    private static let silence = DataError(
        "The local node did not respond. Restart it, and try again.")

    private func result(of request: PairingRequest) throws(DataError) -> String {
        // An older node ignores the first request, so its first response is to the second.
        guard let answer = ask(.pairing(request), .look) else {
            throw refusal.map { DataError($0) } ?? Self.silence
        }
        let value = try? JSONValue(parsing: Array(answer.prefix { $0 != 0x0A }))
        if let error = value?["error"]?.string { throw DataError(error) }
        guard let result = value?["pairing"]?.string else {
            throw DataError(
                "The local node runs an older version, which has no short codes. Restart it to "
                    + "update it.")
        }
        return result
    }
}
