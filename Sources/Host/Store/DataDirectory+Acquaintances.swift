public import Platform
public import Primitives

/// What a data directory remembers about who may see its user's prompts.
extension DataDirectory {
    /// Whether the owner of the data directory at a path has invited someone into its mesh.
    public static func hasInvited(in folder: String) -> Bool {
        Files.byteCount(folder + "/invited") != nil
    }

    /// Records that this computer's owner has invited someone, so that prompts may use the mesh.
    public static func noteInvited(in folder: String) throws(DataError) {
        do { try Files.write([], to: folder + "/invited", mode: 0o644) } catch {
            throw DataError(error)
        }
    }

    /// The nodes that the user has been told can read their prompts, oldest first.
    public func announcedNodes() -> [NodeID] {
        let text = String(decoding: (try? FileBytes.read(announcedPath)) ?? [], as: UTF8.self)
        return text.split(separator: "\n").suffix(Limits.announcedNodeCount).compactMap {
            Bytes32(hexadecimal: String($0)).map { NodeID($0) }
        }
    }

    /// Records that the user has been told that these nodes can read their prompts.
    public func noteAnnounced(_ nodes: [NodeID]) throws(DataError) {
        let all = announcedNodes().filter { !nodes.contains($0) } + nodes
        let text = all.suffix(Limits.announcedNodeCount).map { "\($0)\n" }.joined()
        do {
            try Files.write(Array(text.utf8), to: announcedPath, mode: 0o600, isDurable: false)
        } catch {
            throw DataError(error)
        }
    }

    private var announcedPath: String { file("known-nodes") }
}
