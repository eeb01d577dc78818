public import Identity
public import Platform
import Primitives
public import Wire

/// The file `policy` in a data directory, which holds the newest policy of its fleet.
extension DataDirectory {
    /// The policy that is saved in a data directory, if this fleet's key signed it.
    public static func policy(of fleet: Fleet, in folder: String) -> SignedPolicy? {
        AccessFile(.policy, in: folder).read().versions
            .compactMap { try? SignedPolicy(decoding: $0) }.filter { $0.isOf(fleet) }
            .max { $0.sequence < $1.sequence }
    }

    public func keep(_ policy: SignedPolicy) throws(DataError) {
        do { try AccessFile(.policy, in: path).write(policy.encoded) } catch {
            throw DataError(error)
        }
    }
}
