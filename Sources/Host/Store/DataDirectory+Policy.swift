public import Identity
public import Platform
import Primitives
public import Wire

/// The file `policy` in a data directory, which holds the newest policy of its fleet.
extension DataDirectory {
    /// The policy that is saved in a data directory, if this fleet's key signed it.
    public static func policy(of fleet: Fleet, in folder: String) -> SignedPolicy? {
        let bytes = try? FileBytes.read(folder + "/policy", limit: SignedPolicy.byteCountLimit)
        let policy = bytes.flatMap { try? SignedPolicy(decoding: $0) }
        return policy?.isOf(fleet) == true ? policy : nil
    }

    public func keep(_ policy: SignedPolicy) throws(DataError) {
        do { try Files.write(policy.encoded, to: file("policy"), isShared: true) } catch {
            throw DataError(error)
        }
    }
}
