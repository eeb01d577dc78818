import Identity
public import Platform
public import Primitives
public import Trust

/// What a client has learned about peers: the files `reputation`, `acquittals` and `convictions`,
/// and the directory `evidence`.
extension DataDirectory {
    private var reputationPath: String { path + "/reputation" }
    /// The file of the bans that an audit has lifted, in the format of `reputation`. It is separate
    /// because a process that is still running writes the bans that it knows back to `reputation`.
    private var acquittalsPath: String { path + "/acquittals" }
    package var convictionsPath: String { path + "/convictions" }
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

    /// Throws if the file is damaged, or can't be read.
    public func convictions() throws(DataError) -> Convictions {
        guard Files.stamp(convictionsPath) != nil else { return Convictions() }
        guard let saved = try? Convictions(decoding: FileBytes.read(convictionsPath)) else {
            throw DataError(
                "\(convictionsPath) is damaged or unreadable. Restore a backup, or delete it. That "
                    + "releases any held pay, until bored fleet collect or import brings the "
                    + "convictions back.")
        }
        return saved
    }

    public func savedTrust() throws(DataError) -> SavedTrust {
        // A ban is saved before its conviction, so it is read afterward.
        let convictions = try convictions()
        return SavedTrust(
            reputation: reputation(), acquittals: reputation(in: acquittalsPath),
            convictions: convictions)
    }

    /// Saves the reputations of peers, merged with those that other processes have saved in the
    /// meantime.
    public func keep(_ reputation: Reputation) throws(DataError) {
        var merged = reputation
        merged.merge(self.reputation())
        try write(merged.encoded, to: reputationPath)
    }

    /// Adds convictions to the saved ones, or replaces those if they are damaged.
    public func keep(_ convictions: Convictions) throws(DataError) {
        let saved = try? self.convictions()
        var merged = saved ?? Convictions()
        guard !merged.merge(convictions).isEmpty || saved == nil else { return }
        try write(merged.encoded, to: convictionsPath, isDurable: true)
    }

    private func write(_ bytes: [UInt8], to file: String, isDurable: Bool = false)
        throws(DataError)
    {
        do { try Files.write(bytes, to: file, mode: 0o600, isDurable: isDurable) } catch {
            throw DataError(error)
        }
    }

    // MARK: evidence

    /// The file with the latest verified proof against a node.
    public func evidenceFile(of node: NodeID) -> String { "\(evidencePath)/\(node.short)" }

    /// The file with a conviction's proof while that has not been verified.
    public func evidenceFile(ofAccusation conviction: Conviction) -> String {
        evidenceFile(of: conviction.node) + "." + (conviction.proof?.short ?? "")
    }

    /// Puts a conviction's evidence where its status says, or deletes a refuted accusation's. The
    /// files are private, because the prompt and response can be recovered from them.
    ///
    /// - Parameter evidence: Nil if it has been saved before.
    public func keep(evidence: [UInt8]?, of conviction: Conviction) throws(DataError) {
        let pending = evidenceFile(ofAccusation: conviction)
        let file = conviction.status == .proven ? evidenceFile(of: conviction.node) : pending
        if conviction.status == .refuted {
            try? Files.remove(pending)
        } else if conviction.status == .proven, Files.stamp(pending) != nil {
            do { try Files.rename(pending, to: file) } catch { throw DataError(error) }
        } else if let evidence {
            let others = Files.list(evidencePath).map { evidencePath + "/" + $0 }
                .filter { $0 != file }
            let byteCount = others.reduce(evidence.count) { $0 + (Files.byteCount($1) ?? 0) }
            guard others.count < Limits.evidenceCount, byteCount <= Limits.evidenceByteCount else {
                throw DataError("\(evidencePath) is full. Remove some of its files.")
            }
            do { try Files.makeDirectory(evidencePath, mode: 0o700) } catch {
                throw DataError(error)
            }
            try write(evidence, to: file)
        }
    }

    /// Records an audit's finding that some evidence, or a record, proves a wrong result. Unless
    /// that was known, it bans the node.
    public func convict(_ node: NodeID, by evidence: [UInt8]?, isInFleet: Bool, at seconds: UInt64)
        throws(DataError)
    {
        let proof = evidence.map { Digest.of($0, for: .blob) }
        var (convictions, reputation) = (try convictions(), Reputation())
        var conviction =
            proof.flatMap { convictions.conviction(of: node, by: $0) }
            ?? Conviction(of: node, proof: proof, status: .proven, at: seconds)
        (conviction.status, conviction.notedAt) = (.proven, seconds)
        guard convictions.add(conviction) else { return }
        try keep(evidence: evidence, of: conviction)
        let duration = convictions.banSeconds(for: conviction, isInFleet: isInFleet)
        reputation.ban(node, for: duration, at: seconds)
        try keep(reputation)
        try keep(convictions)
    }

    /// Records an audit's finding that some evidence proves nothing, and lifts a ban that this
    /// computer has imposed because of it. Returns whether there was one. Evidence from elsewhere
    /// lifts none, because a dishonest node can sign correct results too.
    ///
    /// - Parameter seconds: the current Unix time.
    public func acquit(_ node: NodeID, of evidence: [UInt8], at seconds: UInt64) throws(DataError)
        -> Bool
    {
        let kept = try? FileBytes.read(evidenceFile(of: node), limit: evidence.count)
        let isLifted = kept == evidence && reputation().isShunned(node, at: seconds)
        if isLifted {
            var acquittals = reputation(in: acquittalsPath)
            acquittals.copyStanding(of: node, from: reputation())
            try write(acquittals.encoded, to: acquittalsPath)
        }
        var convictions = try convictions()
        if var known = convictions.conviction(of: node, by: Digest.of(evidence, for: .blob)) {
            (known.status, known.notedAt) = (.refuted, seconds)
            convictions.add(known)
            try keep(convictions)
            try keep(evidence: nil, of: known)
        }
        return isLifted
    }
}
