import Circle
import Identity
import MeshNode
import Policies
import Primitives
import Testing

/// Tests the ranking of claims directly, without a node.
@Suite struct ClaimsTests {
    private let models = (0..<9).map { Digest.of([UInt8($0)], for: .token) }
    private var sources = Claims.Sources()
    private var claims: Claims { Claims(sources) }

    private mutating func pin(_ model: Digest) {
        _ = sources.circle.merge([sources.circle.decision(about: model, isPinned: true)])
    }

    @Test mutating func `the reasons for one model rank from the configuration to the owner`() {
        let model = models[0]
        sources.unannounced = [Claim(model, .owner, layers: LayerRange(0, 8))]
        sources.circle.request(model, isServed: true)
        sources.updates[model] = LayerRange(0, 2)
        sources.circle.setShare(LayerRange(2, 4), of: model)
        sources.configured = [Claim(model, .configured)]
        #expect(claims.all.map(\.reason) == [.configured, .layout, .update, .requested, .owner])
        #expect(claims.layers(of: model) == LayerRange(2, 4))
        pin(model)
        #expect(claims.all.map(\.reason) == [.configured, .pinned, .layout, .update, .owner])
    }

    @Test mutating func `the owner's layers do not bind placement`() {
        sources.unannounced = [Claim(models[0], .owner, layers: LayerRange(0, 8))]
        #expect(claims.layers(of: models[0]) == nil)
    }

    @Test(arguments: [
        (Authority.circle, true), (.household, true), (.managedHousehold, false),
        (.fleetOperator, false), (.curator, false),
    ])
    mutating func `a policy overrules layouts`(authority: Authority, followsShare: Bool) {
        sources.authority = authority
        sources.circle.request(models[0], isServed: true)
        sources.circle.setShare(LayerRange(2, 4), of: models[0])
        #expect((claims.layers(of: models[0]) != nil) == followsShare)
    }

    @Test mutating func `the policy, pins and recent requests share the places that are left`() {
        sources.configured = [Claim(models[0], .configured), Claim(models[1], .configured)]
        sources.soughtCount = 1
        sources.policy = [NodeRules.Model(models[2])]
        sources.formerPolicy = [models[3]]
        pin(models[4])
        for index in [1, 5, 6, 7, 8] { sources.circle.request(models[index], isServed: true) }
        #expect(claims.shared.map(\.model) == [1, 2, 3, 4, 8, 7].map { models[$0] })
        #expect(claims.dispensable == [models[7], models[8]])
    }

    @Test mutating func `a node that takes no models only offers the circle's`() {
        sources.takesModels = false
        pin(models[0])
        #expect(claims.shared == [Claim(models[0], .pinned, isServed: false)])
    }

    @Test mutating func `a curator's models are listed by its catalog`() {
        sources.authority = .curator
        sources.policy = [NodeRules.Model(models[0])]
        #expect(claims.shared == [Claim(models[0], .catalog)])
    }
}
