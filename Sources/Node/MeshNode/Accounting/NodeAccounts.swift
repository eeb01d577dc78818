internal import Accounting
internal import Pipelines
internal import Primitives
internal import Trust

/// A node's accounting state: its accounts as a stage and as a client, and what they need to know
/// about its requests and models.
struct NodeAccounts: Sendable {
    var journal: Journal
    var stage: StageAccounts
    var client: ClientAccounts
    /// A gateway's ended requests that still have steps in flight. Their stages could not be paid
    /// for those steps if the results never came back, and would hold that against the gateway.
    var draining = OrderedTable<RequestID, (isCanceled: Bool, deadline: Instant)>()
    /// The work of each layer of the models that a node has recently used.
    var models = OrderedTable<Digest, [LayerWork]>()

    /// How long a gateway keeps an ended request open for its steps in flight to come back.
    static let drainTime = Interval.seconds(30)
    /// The most ended requests that wait for their steps. Further ones end at once.
    static let drainingCountLimit = 32

    var nextDeadline: Instant {
        draining.values.reduce(min(stage.nextDeadline, client.nextDeadline)) {
            min($0, $1.deadline)
        }
    }

    /// Where a fleet member stands under the fleet's payment terms.
    ///
    /// - Parameter signs: Whether the member's client is new enough to sign vouchers.
    mutating func payment(of member: NodeID, signs: Bool) -> PeerPayment {
        switch stage.admission(of: member, signs: signs, journal) {
        case .accepted: .accepted
        case .unpaid: signs ? .unpaid : .unpaidWithoutVouchers
        case .overdrawn: .overdrawn
        }
    }
}
