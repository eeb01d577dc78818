import Identity
public import Pipelines
public import Platform
import Primitives
public import Trust

/// What a client has learned about peers: the file `reputation` and the directory `evidence`.
extension DataDirectory {
    private var reputationPath: String { path + "/reputation" }
    public var evidencePath: String { path + "/evidence" }

    /// Reads the saved reputations of peers. If the file is unreadable, every peer counts as new,
    /// so its results are checked.
    public func reputation() -> Reputation {
        (try? Reputation(decoding: FileBytes.read(reputationPath))) ?? Reputation()
    }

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
    public func keep(_ evidence: Evidence) throws(DataError) -> String {
        guard Files.list(evidencePath).count < Limits.evidenceCount else {
            throw DataError(
                "\(evidencePath) already has \(Limits.evidenceCount) files. Remove some.")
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
