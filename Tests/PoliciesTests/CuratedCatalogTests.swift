import Discovery
import Identity
import Policies
import Primitives
import TestVectors
import Testing
import Wire

struct CuratedCatalogTests {
    private let curator = NodeKeys(onlySigningWith: Bytes32([UInt8](repeating: 1, count: 32)))

    private func vector(_ name: String) throws -> [UInt8] { try ByteVectors("curated.json")[name] }

    @Test func `a catalog matches its vector`() throws {
        let policy = try SignedPolicy(decoding: vector("policy"))
        let catalog = try CuratedCatalog(in: policy)
        #expect(catalog.models.map(\.source) == ["owner/repository@0123abc"])
        #expect(catalog.signed(sequence: 7, by: curator) == policy)
        let versions = [
            nil, SoftwareVersion(0, 1, 9), .init(0, 2, 0), .init(0, 2, 1), .init(1, 0, 0),
        ]
        #expect(versions.map(catalog.admits) == [false, false, false, true, true])
    }

    private func keys(_ seed: UInt8) -> NodeKeys {
        NodeKeys(onlySigningWith: Bytes32([UInt8](repeating: seed, count: 32)))
    }

    @Test func `only the newest key signs catalogs and endorses keys`() throws {
        let swarm = CuratedSwarm(curator: curator.signingKey)
        var stages = [try CuratedCatalog(in: SignedPolicy(decoding: vector("policy")))]
        for seed: UInt8 in [2, 3] {
            stages.append(stages[stages.count - 1])
            stages[stages.count - 1].keys.replace(keys(seed - 1), with: keys(seed).signingKey)
        }
        let (known, policy) = (stages[2], stages[2].signed(sequence: 8, by: curator, and: keys(3)))
        #expect(try policy.encoded == vector("policyWithReplacedKeys"))
        let longer = try SignedPolicy(decoding: vector("policyWithLaterBytes"))
        for (index, stage) in stages.enumerated() {
            #expect(stage.accepts(policy, in: swarm) && stage.accepts(longer, in: swarm))
            for seed: UInt8 in [1, 2, 3] {
                var grown = stage
                grown.keys.replace(keys(seed), with: keys(9).signingKey)
                for offered in [
                    stage.signed(sequence: 9, by: curator, and: keys(seed)),
                    grown.signed(sequence: 9, by: curator, and: keys(9)),
                ] {
                    #expect(known.accepts(offered, in: swarm) == (index == 2 && seed == 3))
                }
            }
        }
        let changes: [(UInt64, [UInt8])] = [
            (9, policy.rules), (8, policy.rules + [0]), (8, policy.rules.dropLast()), (9, []),
        ]
        for (sequence, rules) in changes {
            let changed = SignedPolicy(
                sequence: sequence, payment: nil, rules: rules, fleet: curator)
            #expect(!known.accepts(changed, in: swarm))
        }
    }

    @Test func `a catalog can't give one name to two models`() throws {
        var catalog = try CuratedCatalog(in: SignedPolicy(decoding: vector("policy")))
        catalog.models += catalog.models
        let policy = catalog.signed(sequence: 8, by: curator)
        #expect(throws: WireError.invalid) { try CuratedCatalog(in: policy) }
    }

    @Test(arguments: ["inviteCode", "inviteCodeWithCircleSecret"])
    func `a code names the curator and grants nothing`(name: String) throws {
        let code = try Invitation(in: String(decoding: vector(name), as: UTF8.self))
        #expect(code.curatedSwarm?.curator == curator.signingKey)
        #expect(try Array(code.swarm.name.utf8) == vector("swarm"))
        #expect(try Array(code.text.utf8) == vector("inviteCode"))
    }

    @Test(arguments: ["inviteCodeWithHosts", "inviteCodeWithIgnoredHosts"])
    func `a code has up to two DNS names`(name: String) throws {
        let code = try Invitation(in: String(decoding: vector(name), as: UTF8.self))
        #expect(code.peers == ["swarm.example.org:7778", "xn--bcher-kva.example:443"])
        #expect(try Array(code.text.utf8) == vector("inviteCodeWithHosts"))
    }

    @Test func `a model is found by its repository, as bored pull takes it`() throws {
        var catalog = try CuratedCatalog(in: SignedPolicy(decoding: vector("policy")))
        catalog.models[0].source = "Owner/Repo-GGUF@0123abc:repo-Q4_K_M.gguf"
        for word in [
            "owner/repo-gguf", "Repo-GGUF:latest", "repo-gguf:Q4_K_M",
            "hf.co/Owner/Repo-GGUF:Q4_K_M", catalog.models[0].source,
        ] {
            #expect(catalog.model(meantBy: word) == catalog.models[0])
        }
        catalog.models[0].source = "Owner/Repo-GGUF@0123abc:repo-BF16.gguf"
        for word in ["", "Owner/Repo-GGUF:F16", "owner/other", "Owner/Repo-GGUF:Q8_0"] {
            #expect(catalog.model(meantBy: word) == nil)
        }
    }
}
