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
        let limit = (Limits.earlierPolicyCount + 1) * SignedPolicy.byteCountLimit
        var reader = ByteReader(
            (try? FileBytes.read(folder + "/policy-earlier", limit: limit)) ?? [])
        var all = policy(of: fleet, in: folder).map { [$0] } ?? []
        while let policy = try? SignedPolicy(decoding: reader.readBlob(limit: limit)) {
            if policy.isOf(fleet) { all.append(policy) }
        }
        let revoked = RevocationHistory(
            revocations(in: folder).filter { $0.isOf(fleet, suite: .sodium) }
        ).members
        return (all + new).reduce(into: PolicyHistory()) { $0.add($1, revoked: revoked) }
    }

    /// Saves policies of a fleet, without losing what another process has saved.
    public func keep(_ policies: [SignedPolicy], of fleet: Fleet) throws(DataError) {
        let saved = Self.policies(of: fleet, in: path)
        let history = Self.history(of: fleet, in: path, adding: policies)
        guard history != saved, let newest = history.newest else { return }
        var earlier = ByteWriter()
        for policy in history.earlier { earlier.writeBlob(policy.encoded) }
        // In this order, a crash between two steps loses nothing.
        do throws(SystemError) {
            if earlier.count > 0 {
                try Files.write(earlier.bytes, to: file("policy-earlier"), isShared: true)
            }
        } catch { throw DataError(error) }
        try keep(newest)
        if earlier.count == 0 { try? Files.remove(file("policy-earlier")) }
    }
}
