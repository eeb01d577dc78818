package import MeshNode
package import Pieces
package import Primitives
package import Wire

/// The model store of a computer that a `NodeDriver` runs.
package protocol SimulatedStore: AnyObject {
    typealias Model = (manifest: SignedManifest, pieces: [PieceStatus], isKept: Bool)

    /// Stores a manifest. Returns nil if the disk never answers.
    func add(_ manifest: SignedManifest) -> Model?
    func find(_ query: ManifestQuery) -> Model?
    func delete(_ model: Digest)
    func chunk(_ index: Int, of piece: PieceEntry) -> [UInt8]?
    func digests(of piece: PieceEntry) -> [Digest]?
    func begin(_ piece: PieceEntry, digests: [Digest])
    func write(_ bytes: [UInt8], at index: Int, of piece: PieceEntry)
    /// Ends a piece's download, and returns whether it is whole.
    func finish(_ piece: PieceEntry) -> Bool
    func remove(_ piece: PieceEntry)
}
