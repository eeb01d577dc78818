import Identity
import Primitives
import TestVectors
import Testing
import Trust

/// Has one gateway talk to a peer whose messages Python has computed from Protocol.md.
struct VerdictExchangeTests {
    private static let seconds: UInt64 = 1_798_761_609
    private let vectors: ByteVectors
    private let peer = NodeID(filled(3))
    private let liar = NodeID(filled(5))
    private let honest = NodeID(filled(6))
    private let proof = Array("evidence".utf8)
    private var exchange = VerdictExchange()
    private var (convictions, reputation) = (Convictions(), Reputation())

    init() throws {
        vectors = try ByteVectors("verdicts.json")
        exchange.setGateway(true, isServer: true, at: .origin)
    }

    private mutating func receive(_ bytes: [UInt8], isGateway: Bool = true, admits: Bool = false)
        -> [VerdictExchange.Event]
    {
        exchange.receive(
            bytes, from: .init(peer, member: peer, isGateway: isGateway), admits: { _ in admits },
            (convictions, reputation, Self.seconds), at: .origin)
        return exchange.takeEvents()
    }

    private func sent(_ events: [VerdictExchange.Event]) -> [[UInt8]] {
        events.compactMap { if case .send(let message) = $0 { message.bytes } else { nil } }
    }

    private mutating func ask() {
        exchange.searchEnded(finding: [peer], at: .origin)
        exchange.fire(at: .origin)
        _ = exchange.takeEvents()
    }

    private mutating func convictLiar() {
        convictions.add(
            Conviction(
                of: liar, member: NodeID(filled(4)), proof: Digest.of(proof, for: .blob),
                status: .proven, at: Self.seconds - 9))
    }

    @Test mutating func `a gateway is told of convictions and checks, and gets the proof`() throws {
        convictLiar()
        for _ in 0..<200 { reputation.note(.right, of: honest, at: Self.seconds - 9) }
        let reply = receive(try vectors["askVerdicts"])
        #expect(try sent(reply) == [vectors["verdicts"]])
        guard case .readProof(let request)? = receive(try vectors["askProof"]).first else {
            Issue.record("the proof is not read")
            return
        }
        exchange.proofRead(request, byteCount: proof.count, bytes: proof)
        let part = exchange.takeEvents()
        #expect(try sent(part) == [vectors["proofPart"]])
    }

    @Test mutating func `other members get no answer, and an administrator needs its permit`()
        throws
    {
        convictLiar()
        for name in ["askVerdicts", "askVerdictsWithPermit", "askProof"] {
            let events = receive(try vectors[name], isGateway: false)
            #expect(events.isEmpty, "\(name)")
        }
        let reply = receive(try vectors["askVerdictsWithPermit"], isGateway: false, admits: true)
        let reading = receive(try vectors["askProof"], isGateway: false)
        #expect(sent(reply).count == 1 && reading.count == 1)
    }

    @Test(arguments: [true, false])
    mutating func `a reported proof is fetched, and passed on only if it has its hash`(
        isIntact: Bool
    )
        throws
    {
        let unasked = receive(try vectors["verdicts"])
        #expect(unasked.isEmpty)
        ask()
        let reply = receive(try vectors["verdicts"])
        #expect(try sent(reply) == [vectors["askProof"]])
        for case .counted(let counts) in reply { reputation.pool(counts[0], at: Self.seconds) }
        #expect(!reputation.isNew(honest, at: Self.seconds))
        var part = try vectors["proofPart"]
        if !isIntact { part[part.count - 1] ^= 1 }
        var arrived: [[UInt8]] = []
        for case .proofArrived(let report, let bytes) in receive(part) {
            #expect(report.node == liar && report.accuser == peer && report.status == .reported)
            arrived.append(bytes)
        }
        #expect(arrived == (isIntact ? [proof] : []) && !exchange.isDownloading)
    }

    @Test mutating func `a peer that stops answering is forgotten, with its proof`() throws {
        ask()
        _ = receive(try vectors["verdicts"])
        var count = 0
        while case let now = exchange.nextDeadline, now < .origin + .minutes(5) {
            exchange.fire(at: now)
            let events = exchange.takeEvents()
            count += sent(events).count
        }
        #expect(count == 3 && !exchange.isDownloading)
    }
}
