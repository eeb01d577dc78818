import Primitives

/// Limits on embedding and reranking files.
extension Limits {
    /// The texts of one output. More are rejected.
    static let embeddedTextCount = 200_000_000
    /// The results in a progress file, each of which takes about 50 bytes of memory.
    static let journalRecordCount = 2 * embeddedTextCount
    /// The interrupted rankings that can resume. The oldest is forgotten.
    static let unfinishedRankingCount = 16
}
