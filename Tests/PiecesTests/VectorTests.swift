import Identity
import Pieces
import Primitives
import TestVectors
import Testing
import Wire

@Suite struct `Pieces' vectors` {
    @Test func `each request gets the reply that another implementation wrote`() throws {
        let vectors = try ByteVectors("pieces.json").table
        func vector(_ name: String) throws -> [UInt8] { try #require(vectors[name]) }
        var reader = ByteReader(try vector("signedManifest"))
        let signed = try SignedManifest(from: &reader)
        #expect(signed.isAuthentic(suite: .simulated))
        let root = Digest(Bytes32(try vector("root")))
        let (chunk, digest) = (
            try vector("chunkBytes"), Digest(Bytes32(try vector("chunkDigest")))
        )
        let asker = NodeID(Bytes32(first: 1, second: 0, third: 0, fourth: 0))
        var core = PieceCore(suite: .simulated, seed: 1)
        core.offer(signed)
        core.offer(root: root, chunkCount: 1)
        var outgoing = MessageQueue()
        let talk = [
            ("askManifest", "manifest"), ("askManifestByName", "manifest"),
            ("askChunkList", "chunkList"), ("askChunk", "chunk"),
            ("askAbsentChunk", "pieceRefused"),
        ]
        for (request, reply) in talk {
            core.receive(try vector(request), from: asker, at: .origin, into: &outgoing)
            while let event = core.nextEvent() {
                switch event {
                case .readChunk(let token, root, 0):
                    core.chunkRead(token, bytes: chunk, at: .origin, into: &outgoing)
                case .readChunkList(let token, root):
                    core.chunkListRead(token, digests: [digest], at: .origin, into: &outgoing)
                default: Issue.record("an event that nobody expects: \(event)")
                }
            }
            let letter = outgoing.next()
            #expect(try letter?.bytes == vector(reply), "\(reply)")
        }
    }
}
