import Identity
import Policies
import Primitives
import Testing
import Wire

/// Tests how earlier policies supply the payment terms that a newer one has left out.
@Suite struct PolicyHistoryTests {
    private let holder = NodeKeys.seeded(900, suite: .simulated)
    private let gateway = NodeKeys.seeded(1, suite: .simulated).id
    private let start = CalendarDay(number: 20_000)

    /// A policy from an administrator who knows `known`, and sets a price on a day.
    private func policy(_ sequence: UInt64, price: UInt64, on day: Int, after known: SignedPolicy?)
        throws -> SignedPolicy
    {
        let plan = PaymentPlan(currency: "EUR", price: price, payout: 1, gateways: [gateway])
        return SignedPolicy(
            sequence: sequence, terms: try plan.applied(to: known?.paymentTerms, on: start + day),
            rollout: Rollout(), fleet: holder)
    }

    private func prices(_ history: PolicyHistory) -> [UInt64?] {
        [2, 12, 22].map { history.terms?.rate(of: gateway, on: start + $0)?.price }
    }

    @Test(arguments: [false, true])
    func `a policy from a restored backup erases no rate, in whichever order it arrives`(
        isReversed: Bool
    ) throws {
        let first = try policy(1, price: 10, on: 0, after: nil)
        let all = [
            first, try policy(2, price: 20, on: 10, after: first),
            try policy(3, price: 30, on: 20, after: first),
        ]
        var history = PolicyHistory()
        for policy in isReversed ? all.reversed() : all { history.add(policy, revoked: []) }
        #expect(prices(history) == [10, 20, 30] && history.all == [all[2], all[1]])
    }

    @Test func `a policy without payment erases no rate, and one with all rates stands alone`()
        throws
    {
        let first = try policy(1, price: 10, on: 0, after: nil)
        var history = PolicyHistory()
        history.add(first, revoked: [])
        history.add(
            SignedPolicy(sequence: 2, terms: nil, rollout: Rollout(), fleet: holder), revoked: [])
        #expect(prices(history) == [10, 10, 10])
        history.add(try policy(3, price: 20, on: 10, after: first), revoked: [])
        #expect(prices(history) == [10, 20, 20] && history.earlier.isEmpty)
    }
}
