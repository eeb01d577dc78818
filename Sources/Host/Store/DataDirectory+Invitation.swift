public import Discovery
public import Platform

/// The invitation by which the node of a data directory has joined its swarm: the file `joined`.
extension DataDirectory {
    public static func invitationPath(in folder: String) -> String { folder + "/joined" }

    public func keep(_ invitation: Invitation) throws(DataError) {
        do {
            try Files.write(
                Array((invitation.text + "\n").utf8), to: Self.invitationPath(in: path),
                mode: 0o600)
        } catch {
            throw DataError(error)
        }
    }
}
