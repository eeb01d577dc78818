internal import Circle
internal import Pieces
internal import Primitives

extension ModelCatalog {
    /// A model's pieces after those that a pull or an import has added, or handed off, and whether
    /// any is one that the node itself was not fetching.
    func pieces(of entry: ModelEntry, given copy: ModelCopy) -> ([PieceStatus], hasNews: Bool) {
        var (pieces, hasNews) = (entry.pieces, false)
        for (index, isStored) in zip(pieces.indices, copy.hasPiece) {
            if isStored, pieces[index] != .complete {
                hasNews = hasNews || copy.isWhole || !awaits(pieceIndex: index, of: copy.model)
            } else if !isStored, pieces[index] == .complete, !entry.uses(piece: index) {
                pieces[index] = .absent
            }
        }
        return (pieces, hasNews)
    }
}
