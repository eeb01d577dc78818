import Pairing
import Primitives
import TestVectors
import Testing

struct CPaceTests {
    private let vectors: ByteVectors

    init() throws { vectors = try ByteVectors("cpace.json") }

    private func party(_ role: CPace.Role, _ side: String) throws -> CPace {
        CPace(
            role, password: try vectors["PRS"], channel: try vectors["CI"],
            session: try vectors["sid"], associatedData: try vectors["AD" + side],
            randomness: try vectors.raw("y" + side))
    }

    @Test func `the generator, shares and key are the published ones`() throws {
        let generator = CPace.generator(
            password: try vectors["PRS"], channel: try vectors["CI"], session: try vectors["sid"])
        #expect(try generator == vectors.raw("g"))
        let (a, b) = (try party(.initiator, "a"), try party(.responder, "b"))
        #expect(try a.message.share == vectors.raw("Ya"))
        #expect(try b.message.share == vectors.raw("Yb"))
        #expect(try a.key(with: b.message) == vectors["ISK_IR"])
        #expect(try b.key(with: a.message) == vectors["ISK_IR"])
        #expect(try CPace.multiply(vectors.raw("X"), by: vectors.raw("s")) == vectors.raw("sX"))
    }

    @Test func `an invalid share or the identity yields no key`() throws {
        var unreduced = try vectors["X"]
        unreduced[31] |= 0x80
        for share in [try vectors["Y_i1"], try vectors["Y_i2"], unreduced] {
            let message = CPace.Message(share: Bytes32(share), associatedData: [])
            #expect(try party(.initiator, "a").key(with: message) == nil)
            #expect(try party(.responder, "b").key(with: message) == nil)
        }
    }
}
