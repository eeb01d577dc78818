public import Circle
public import Identity
public import Platform
import Primitives

/// What a data directory keeps for its node's circle, the computers that trust each other.
extension DataDirectory {
    /// The secret of the circle that the node in a data directory belongs to. Nil if no node has
    /// run there outside a fleet, or this user may not read the file.
    public static func circleSecret(in folder: String) -> [UInt8]? {
        let bytes = try? Files.read(folder + "/circle", limit: CircleKey.byteCount)
        return bytes?.count == CircleKey.byteCount ? bytes : nil
    }

    /// Returns the secret of the node's circle, and saves it for this computer's commands.
    ///
    /// - Parameters:
    ///   - joined: The secret from an invite code. Without one, the node keeps its secret or starts
    ///     a circle of its own.
    ///   - group: A Unix group whose members may read the secret too.
    public func keepCircleSecret(joined: [UInt8]?, group: UserGroup?) -> [UInt8] {
        let saved = Self.circleSecret(in: path)
        let secret = joined ?? saved ?? SystemEntropy.bytes(CircleKey.byteCount)
        // On a full disk the node still runs, but this computer's commands are strangers to it.
        if secret != saved { try? Files.write(secret, to: file("circle"), mode: 0o600) }
        try? group?.admit(to: file("circle"))
        return secret
    }

    /// Deletes the circle's secret and the list of its models, so that the node starts afresh.
    func leaveCircle() throws(SystemError) {
        try Files.remove(file("circle"))
        try Files.remove(file("shared-models"))
        try Files.remove(file("inventories"))
    }

    /// The models that the node had on behalf of its circle when it last ran.
    public func sharedModels() -> SharedModels {
        let bytes = try? Files.read(file("shared-models"), limit: 4_096)
        return (try? SharedModels(decoding: bytes ?? [])) ?? SharedModels()
    }

    /// The saved shared models if they are those of the given circle, and otherwise an empty list.
    public func sharedModels(inSwarm swarm: Swarm, key: CircleKey?) -> SharedModels {
        let secret: [UInt8] = if case .secret(let secret) = key { secret } else { [] }
        let (circle, saved) = (Digest.of(secret + swarm.name.utf8, for: .token), sharedModels())
        return saved.circle == circle ? saved : SharedModels(circle: circle)
    }

    /// What the node in a data directory last knew of its circle's other nodes.
    public static func inventories(in folder: String) -> InventoryTable? {
        let bytes = try? Files.read(folder + "/inventories", limit: Limits.messageByteCount)
        return try? InventoryTable(decoding: bytes ?? [])
    }

    public func keep(_ table: InventoryTable) throws(SystemError) {
        try Files.write(table.encoded, to: file("inventories"), isDurable: false)
    }

    public func keep(_ models: SharedModels) throws(SystemError) {
        try Files.write(models.encoded, to: file("shared-models"), isDurable: false)
    }
}
