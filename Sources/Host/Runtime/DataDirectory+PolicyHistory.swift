public import Identity
public import Platform
public import Policies
import Primitives
public import Store
public import Wire

/// The file `policy-earlier` in a data directory, with the policies whose payment terms the newest
/// one lacks.
extension DataDirectory {
    /// The policies that are saved in a data directory, as far as this fleet's key signed them.
    public static func policies(of fleet: Fleet, in folder: String) -> PolicyHistory {
        history(of: fleet, in: folder, adding: [])
    }

    private static func history(of fleet: Fleet, in folder: String, adding new: [SignedPolicy])
        -> PolicyHistory
    {
        let earlier = AccessFile(.earlierPolicies, in: folder).read().versions
            .flatMap(\.blobs.blobs).compactMap { try? SignedPolicy(decoding: $0) }
        let all =
            (policy(of: fleet, in: folder).map { [$0] } ?? []) + earlier.filter { $0.isOf(fleet) }
        let revoked = RevocationHistory(
            revocations(in: folder).filter { $0.isOf(fleet, suite: .sodium) }
        ).members
        return (all + new).reduce(into: PolicyHistory()) { $0.add($1, revoked: revoked) }
    }

    /// Saves policies of a fleet, without losing what another process has saved.
    public func keep(_ policies: [SignedPolicy], of fleet: Fleet) throws(DataError) {
        let history = Self.history(of: fleet, in: path, adding: policies)
        guard let newest = history.newest else { return }
        var earlier = ByteWriter()
        for policy in history.earlier { earlier.writeBlob(policy.encoded) }
        let earlierFile = AccessFile(.earlierPolicies, in: path)
        // In this order, a crash between two steps loses nothing.
        do throws(SystemError) {
            if earlier.count > 0 { try earlierFile.write(earlier.bytes) }
        } catch { throw DataError(error) }
        try keep(newest)
        if earlier.count == 0 { try? earlierFile.remove() }
    }
}
