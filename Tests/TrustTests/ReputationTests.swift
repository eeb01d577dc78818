import Primitives
import Testing
import Trust

/// Tests a client's record of its peers' behavior.
struct ReputationTests {
    @Test func `what is known of peers fades, and a lie outlasts what another process has noted`()
        throws
    {
        let (peer, day) = (NodeID(.zero), UInt64(86_400))
        var (one, other) = (Reputation(), Reputation())
        for _ in 0..<100 { one.note(.right, of: peer, at: 10) }
        one.note(.late, of: peer, at: 10)
        #expect(one.checksPerMillion(of: peer, least: 20_000, at: 10) == 20_000)
        #expect(one.faultCount(of: peer, at: 10) == 1 && one.faultCount(of: peer, at: day) == 0)
        #expect(!one.isNew(peer, at: 20 * day) && one.isNew(peer, at: 30 * day))
        other.ban(peer, for: TrustSettings.banSeconds, at: 5)
        one.merge(try Reputation(decoding: other.encoded))
        #expect(one.isShunned(peer, at: 6 * day) && !one.isShunned(peer, at: 8 * day))
    }
}
