import Glibc
public import Identity
public import Platform
public import Primitives

extension DataDirectory {
    /// This node's keys, generated on its first start.
    ///
    /// Throws if the file is readable by other users or corrupt: a node never silently takes a new
    /// identity.
    public func keys(puzzleBitCount: Int = Limits.puzzleBitCount) throws(DataError) -> NodeKeys {
        let path = file("key")
        do {
            if let bytes = try Files.read(path, limit: 4_096) { return try read(bytes, at: path) }
            let keys = NodeKeys.make(
                entropy: SystemEntropy.bytes(64), puzzleBitCount: puzzleBitCount)
            if try Files.create(KeyFile.encode(keys), at: path, mode: 0o600) { return keys }
            // Another process created the keys at the same time.
            guard let bytes = try Files.read(path, limit: 4_096) else {
                throw DataError("The key file \(path) disappeared while it was being created.")
            }
            return try read(bytes, at: path)
        } catch let error as SystemError {
            throw DataError("Cannot use the key file: \(error).")
        } catch let error as DataError {
            throw error
        } catch {
            throw DataError("\(error)")
        }
    }

    /// The keys with which a prompt signs the manifests of models that it imports. A damaged key
    /// file must not stop the owner's prompts, so temporary keys then stand in.
    public func manifestKeys() throws(DataError) -> NodeKeys {
        do { return try keys() } catch {
            guard Files.stamp(file("key")) != nil, Self.nodeID(in: path) == nil else { throw error }
            return NodeKeys.make(entropy: SystemEntropy.bytes(64))
        }
    }

    /// The ID in a data directory's key file. Nil if that is missing or damaged.
    public static func nodeID(in folder: String) -> NodeID? {
        try? Files.read(folder + "/key", limit: 4_096).map(KeyFile.decode)?.id
    }

    private func read(_ bytes: [UInt8], at path: String) throws(DataError) -> NodeKeys {
        if let (mode, _) = Files.permissions(path), mode & 0o077 != 0,
            Files.keepsPermissions(in: self.path)
        {
            throw DataError(
                "The key file \(path) is readable by other users (mode \(String(mode, radix: 8))). "
                    + "Run chmod 600 \(path), and consider whether the key may have leaked.")
        }
        do { return try KeyFile.decode(bytes) } catch {
            throw DataError(
                "Cannot use the key file \(path): \(error). Restore it, or move it away to "
                    + "start with a new identity.")
        }
    }

    /// The directory that holds the key of a named client identity. Traps if the name is invalid.
    public func clientIdentity(named name: String) throws(DataError) -> DataDirectory {
        precondition(Self.isIdentityName(name))
        return try DataDirectory(DataDirectory(file("prompters")).file(name))
    }

    /// Whether a name is valid for a client identity (`bored prompt --as NAME`): 1 to 64 ASCII
    /// letters, digits, `-` and `_`.
    public static func isIdentityName(_ name: String) -> Bool {
        (1...Limits.clientNameByteCount).contains(name.utf8.count)
            && name.utf8.allSatisfy { byte in
                switch byte {
                case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                    UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "_"):
                    true
                default: false
                }
            }
    }
}
