public import Discovery
import Identity
public import Platform
public import Primitives

/// The file `joined`, which holds the invite code that the node used to join its swarm.
extension DataDirectory {
    /// Whether a data directory has joined a swarm, even if its code is damaged.
    public static func hasJoined(in folder: String) -> Bool {
        AccessFile(.joined, in: folder).exists
    }

    /// The saved invite code, or nil if there is none that can be read.
    public static func invitation(in folder: String) -> Invitation? {
        AccessFile(.joined, in: folder).read().invitation
    }

    public var invitation: Invitation? { Self.invitation(in: path) }

    /// The member as which the directory has joined a fleet. With an enrollment token, that is its
    /// node.
    public var memberID: NodeID? { invitation?.certificate?.member ?? Self.nodeID(in: path) }

    /// Saves an invite code. A new certificate in it also replaces one that was renewed over the
    /// mesh.
    public func keep(_ invitation: Invitation) throws(DataError) {
        let old = self.invitation
        do {
            if let new = invitation.certificate, !new.isEnrolled, new != old?.certificate {
                try Files.remove(file("certificate"))
            }
            try AccessFile(.joined, in: path).write(invitation.line)
            try Files.remove(Self.openMark(in: path))
        } catch {
            throw DataError(error)
        }
    }

    /// Deletes the saved invite code, so that the node and commands no longer join its swarm.
    public func forgetInvitation() throws(DataError) {
        do {
            try Files.remove(Self.openMark(in: path))
            try AccessFile(.joined, in: path).remove()
            try Files.remove(file("certificate"))
            try leaveCircle()
            for name in ["member", "swarm", "invited", "fleet-nodes"] {
                try Files.remove(file(name))
            }
        } catch {
            throw DataError(error)
        }
    }

    /// Whether the installer has found the services open to anyone when it upgraded them. They stay
    /// so until the computer joins a swarm or leaves.
    public static func wasLeftOpen(in folder: String) -> Bool {
        Files.stamp(openMark(in: folder)) != nil
    }

    private static func openMark(in folder: String) -> String { folder + "/open" }
}

extension AccessFile.Contents {
    /// The invite code in a file and its spare. Nil if both are damaged, or if they name different
    /// swarms, since either may be the earlier one.
    public var invitation: Invitation? {
        let codes = versions.compactMap { try? Invitation(in: String(decoding: $0, as: UTF8.self)) }
        return codes.allSatisfy { $0.swarm == codes[0].swarm } ? codes.first : nil
    }
}

extension Invitation {
    /// The code as a file holds it.
    var line: [UInt8] { Array((text + "\n").utf8) }
}
