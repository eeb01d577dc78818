public import Identity
import MeshNode
import MeshSession
import Platform
import Primitives
import Runtime
import Trust
import Wire

extension FleetVisit {
    /// How long a visit waits for the gateways to answer, for them to fetch its own proofs, and for
    /// all proofs to arrive.
    private static let times = (
        answer: Interval.seconds(3), quiet: Interval.milliseconds(500), all: Interval.minutes(2)
    )

    /// Exchanges convictions and their proofs with the gateways that are online. The session saves
    /// them in its data directory.
    public mutating func exchangeVerdicts(signer: any FleetSigner) throws {
        guard session.loop.node.policy?.payment?.gateways.isEmpty == false else { return }
        let permit = CollectionPermit(for: session.loop.node.id, fleet: signer)
        session.loop.with { node, now, _ in node.exchangeVerdicts(with: permit, at: now) }
        try session.wait(atMost: Self.times.answer) { $0.verdicts.hasHeardAll }
        let (start, hasProofs) = (
            SystemClock.now(), !session.loop.node.convictions.provable.isEmpty
        )
        try session.wait(atMost: Self.times.all, checkingEvery: .milliseconds(50)) { node in
            let silence = SystemClock.now().since(max(start, node.verdicts.askedAt))
            return !node.verdicts.isDownloading && (!hasProofs || silence >= Self.times.quiet)
        }
    }
}
