import Identity
public import Pipelines
public import Platform
import Primitives
public import Trust

/// What a prompter has learnt of peers: the file `reputation`, and the folder `evidence`.
extension DataDirectory {
    private var reputationPath: String { path + "/reputation" }
    public var evidencePath: String { path + "/evidence" }

    /// Without a file that can be read everybody is a newcomer, and is checked.
    public func reputation() -> Reputation {
        (try? Reputation(decoding: FileBytes.read(reputationPath))) ?? Reputation()
    }

    /// Together with what other processes have kept meanwhile.
    public func keep(_ reputation: Reputation) throws(DataError) {
        var merged = reputation
        merged.merge(self.reputation())
        do {
            try Files.write(merged.encoded, to: reputationPath, mode: 0o600, isDurable: false)
        } catch {
            throw DataError(error)
        }
    }

    /// One file for each liar; its path. The text can be recovered from it, so it is private.
    @discardableResult
    public func keep(_ evidence: Evidence) throws(DataError) -> String {
        guard Files.list(evidencePath).count < Limits.evidenceCount else {
            throw DataError("\(evidencePath) has \(Limits.evidenceCount) files: remove some.")
        }
        let file = "\(evidencePath)/\(evidence.record.id.short)"
        do {
            try Files.makeDirectory(evidencePath, mode: 0o700)
            try Files.write(evidence.encoded, to: file, mode: 0o600, isDurable: false)
        } catch {
            throw DataError(error)
        }
        return file
    }
}
