import Identity
public import Platform
public import Primitives
public import Trust

/// What a client has learned about peers: the files `reputation` and `acquittals`, and the
/// directory `evidence`.
extension DataDirectory {
    private var reputationPath: String { path + "/reputation" }
    /// The file of the bans that an audit has lifted, in the format of `reputation`. It is separate
    /// because a process that is still running writes the bans that it knows back to `reputation`.
    private var acquittalsPath: String { path + "/acquittals" }
    public var evidencePath: String { path + "/evidence" }

    /// Reads the saved reputations of peers. If the file is unreadable, every peer counts as new,
    /// so its results are checked.
    public func reputation() -> Reputation {
        var reputation = reputation(in: reputationPath)
        reputation.liftBans(in: self.reputation(in: acquittalsPath))
        return reputation
    }

    private func reputation(in file: String) -> Reputation {
        (try? Reputation(decoding: FileBytes.read(file))) ?? Reputation()
    }

    /// Lifts the ban that this computer imposed on a node because of `evidence`, which an audit has
    /// disproved. Returns false if there is no such ban. Evidence from elsewhere lifts none,
    /// because a dishonest node can sign correct results too.
    ///
    /// - Parameter seconds: the current Unix time.
    public func acquit(_ node: NodeID, of evidence: [UInt8], at seconds: UInt64) throws(DataError)
        -> Bool
    {
        let kept = try? FileBytes.read(evidenceFile(of: node), limit: evidence.count)
        guard kept == evidence, reputation().isShunned(node, at: seconds) else {
            return false
        }
        var acquittals = reputation(in: acquittalsPath)
        acquittals.copyStanding(of: node, from: reputation())
        do {
            try Files.write(acquittals.encoded, to: acquittalsPath, mode: 0o600, isDurable: false)
        } catch {
            throw DataError(error)
        }
        return true
    }

    private func evidenceFile(of node: NodeID) -> String { "\(evidencePath)/\(node.short)" }

    /// Saves the reputations of peers, merged with those that other processes have saved in the
    /// meantime.
    public func keep(_ reputation: Reputation) throws(DataError) {
        var merged = reputation
        merged.merge(self.reputation())
        do {
            try Files.write(merged.encoded, to: reputationPath, mode: 0o600, isDurable: false)
        } catch {
            throw DataError(error)
        }
    }

    /// Saves the proof that a node signed a wrong result, one file per node, and returns the path.
    /// The file is private, because the prompt and response can be recovered from it.
    @discardableResult
    public func keep(evidence: [UInt8], against node: NodeID) throws(DataError) -> String {
        guard Files.list(evidencePath).count < Limits.evidenceCount else {
            throw DataError(
                "\(evidencePath) already has \(Limits.evidenceCount) files. Remove some.")
        }
        let file = evidenceFile(of: node)
        do {
            try Files.makeDirectory(evidencePath, mode: 0o700)
            try Files.write(evidence, to: file, mode: 0o600, isDurable: false)
        } catch {
            throw DataError(error)
        }
        return file
    }
}
