internal import Primitives

/// The volunteers that want the same piece of a curated model, as one of them sees them.
///
/// Each has a ticket for the piece that all can compute. The lowest few in the swarm get the piece
/// from the hub, and everyone asks the neighbors with the lowest. Each piece has other winners, so
/// all uplinks carry the model.
struct PieceRace: Sendable {
    /// The copies that the hub is to send at first.
    private static let seedCount = 2

    /// The neighbors that want the piece, by ticket.
    let rivals: [NodeID]
    private let ticket: UInt64
    private let rank: Int

    init(for root: Digest, own: NodeID, rivals: [NodeID]) {
        func ticket(of node: NodeID) -> UInt64 {
            var random = SeededRandom(seed: root.raw.first ^ node.raw.first)
            return random.next()
        }
        self.rivals = rivals.sorted { ticket(of: $0) < ticket(of: $1) }
        self.ticket = ticket(of: own)
        rank = rivals.count { ticket(of: $0) < ticket(of: own) }
    }

    /// Whether this node should get the piece from the hub.
    ///
    /// - Parameters:
    ///   - stallCount: How often its patience has run out. Each time doubles its chance.
    ///   - neighborhoodCount: The size of the swarm, in neighborhoods like its own.
    func isWon(stallCount: Int, neighborhoodCount: Double) -> Bool {
        let count = Self.seedCount << min(stallCount, 40)
        guard rank < count else { return false }
        guard neighborhoodCount > 1, !rivals.isEmpty else { return true }
        let entrantCount = Double(rivals.count + 1) * neighborhoodCount
        // The margin leaves one piece in 20 without a winner, rather than one in 7.
        return Double(ticket) * 0x1p-64 * entrantCount < 1.5 * Double(count)
    }
}
