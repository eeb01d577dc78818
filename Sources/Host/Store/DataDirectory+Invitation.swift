public import Discovery
import Identity
public import Platform

/// The file `joined`, which holds the invite code that the node used to join its swarm.
extension DataDirectory {
    public static func invitationPath(in folder: String) -> String { folder + "/joined" }

    /// The saved invite code, or nil if there is none that can be read.
    public var invitation: Invitation? {
        Files.text(Self.invitationPath(in: path)).flatMap { try? Invitation(in: $0) }
    }

    /// Saves an invite code. A new certificate in it also replaces one that was renewed over the
    /// mesh.
    public func keep(_ invitation: Invitation) throws(DataError) {
        let old = self.invitation
        do {
            if let new = invitation.certificate, !new.isEnrolled, new != old?.certificate {
                try Files.remove(file("certificate"))
            }
            try Files.write(
                Array((invitation.text + "\n").utf8), to: Self.invitationPath(in: path),
                mode: 0o600)
        } catch {
            throw DataError(error)
        }
    }

    /// Deletes the saved invite code, so that the node and commands no longer join its swarm.
    public func forgetInvitation() throws(DataError) {
        do {
            try Files.remove(Self.invitationPath(in: path))
            try Files.remove(file("certificate"))
            try leaveCircle()
            for name in ["member", "swarm", "invited", "fleet-nodes"] {
                try Files.remove(file(name))
            }
        } catch {
            throw DataError(error)
        }
    }
}
