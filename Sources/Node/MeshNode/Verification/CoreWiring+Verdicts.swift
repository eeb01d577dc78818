internal import Accounting
internal import Identity
internal import Kademlia
internal import Primitives
internal import Sessions
internal import Trust
internal import Wire

/// Connects the exchange of verdicts to the sessions, the DHT and the node's convictions.
extension CoreWiring {
    @inline(__always) static var verdicts: CoreWiring {
        CoreWiring(
            messages: Messages(accepts: { $0.module == .verdicts }) { node, message, now, _ in
                receiveVerdicts(message, on: &node, at: now)
            },
            timers: Timers(nextDeadline: { $0.verdicts.nextDeadline }) { node, now, _ in
                node.verdicts.fire(at: now)
            },
            events: Events { node, now, outbox in
                guard node.verdicts.hasEvents else { return false }
                for event in node.verdicts.takeEvents() { handle(event, &node, now, &outbox) }
                return true
            })
    }

    private static func receiveVerdicts(_ message: Message, on node: inout Node, at now: Instant) {
        guard node.isTransient, !node.isCrowded else { return }
        let (journal, member) = (node.accounting.journal, node.sessions.member(of: message.peer))
        let isGateway =
            journal.terms?.gateways.contains {
                $0.member == member && $0.days.contains(journal.today)
            } ?? false
        let (admission, suite, policy) = (
            node.sessions.admission, node.settings.suite, node.verifier.policy
        )
        func admits(_ bytes: [UInt8]) -> Bool {
            var reader = ByteReader(bytes)
            guard let admission, let permit = try? CollectionPermit(from: &reader) else {
                return false
            }
            return permit.admits(message.peer, under: admission, suite: suite)
        }
        node.verdicts.receive(
            message.bytes, from: .init(message.peer, member: member, isGateway: isGateway),
            admits: admits, (policy.convictions, policy.reputation, policy.calendarSeconds), at: now
        )
    }

    private static func handle(
        _ event: VerdictExchange.Event, _ node: inout Node, _ now: Instant, _ outbox: inout Outbox
    ) {
        switch event {
        case .send(let message): node.deliver(message, at: now, into: &outbox)
        case .search:
            guard node.gatewaySearch == nil else { return }
            node.gatewaySearch = node.kademlia.findAds(
                topic: Topic.gateways, wanted: PaymentTerms.gatewayCountLimit, urgent: false,
                at: now, into: &node.outgoing)
        case .announce:
            let nothing = Holding(
                model: Digest(.zero), layers: LayerRange(0, 0), layerCount: 0, hasEnds: false,
                hasAllPieces: false)
            let ad = Ad(
                holding: nothing, sequence: node.record.sequence,
                lifetimeSeconds: VerdictExchange.announcementSeconds, record: node.record,
                keys: node.keys)
            node.kademlia.publish(ad, topics: [Topic.gateways], at: now, into: &node.outgoing)
        case .readProof(let request): node.emit(.readProof(request))
        case .proofArrived(var report, let evidence):
            report.status = .accused
            node.add(report, evidence: evidence, at: now)
        case .counted(let counts): node.verifier.policy.pool(counts)
        }
    }
}
