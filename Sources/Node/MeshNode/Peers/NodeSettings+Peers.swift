internal import Identity

extension NodeSettings {
    /// Whether a record has a valid signature, and solves the swarm's puzzle.
    func isAuthentic(_ record: NodeRecord) -> Bool {
        record.isAuthentic(suite: suite, puzzleBitCount: puzzleBitCount)
    }
}
