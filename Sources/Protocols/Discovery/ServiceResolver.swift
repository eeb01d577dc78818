internal import Primitives

/// Assembles the DNS-SD records of nodes that arrive in separate messages on one link, and works
/// out which are missing (RFC 6763 section 12).
///
/// Nodes send all of their records together, but an mDNS reflector answers from its cache with only
/// the records that were asked for.
struct ServiceResolver: Sendable {
    private let swarm: LocalSwarm
    private let ownInstance: DNSName
    private var cache: [(record: DNSMessage.Record, expiry: Instant)] = []
    private var asked: [(question: DNSMessage.Question, expiry: Instant)] = []

    init(swarm: LocalSwarm, ownInstance: DNSName) {
        self.swarm = swarm
        self.ownInstance = ownInstance
    }

    /// Caches the records in an mDNS response that describe other nodes. Returns false if it has
    /// none.
    mutating func add(_ message: DNSMessage, at now: Instant) -> Bool {
        cache.removeAll { $0.expiry <= now }
        let records = message.answers + message.additions
        var isRelevant = false
        // An address is relevant only once an SRV record names its host.
        for record in records.filter({ !$0.isAddress }) + records.filter(\.isAddress)
        where isOfOtherNode(record) {
            isRelevant = true
            cache.removeAll { $0.record.name == record.name && $0.record.content == record.content }
            guard record.seconds > 0, cache.count < Limits.localCachedRecordCount else { continue }
            cache.append((record, now + DiscoverySettings.recordCacheTime))
        }
        return isRelevant
    }

    /// The nodes of this swarm whose DNS-SD records are all in the mDNS cache, so that they can be
    /// dialed.
    func nodes(from source: PeerAddress, own: [LinkAddress]) -> [LocalSwarm.Node] {
        var merged = DNSMessage(isAnswer: true)
        // Without an address record, a node would be dialed at the sender, which may be a
        // reflector.
        merged.answers = cache.map(\.record).filter { record in
            guard case .pointer(let instance) = record.content else { return true }
            return missingRecords(of: instance).isEmpty
        }
        return swarm.nodes(in: merged, from: source, own: own)
    }

    /// Returns mDNS questions for the records that discovered nodes still lack, except those that
    /// were just asked for.
    mutating func takeQuestions(at now: Instant) -> [DNSMessage.Question] {
        asked.removeAll { $0.expiry <= now }
        var questions: [DNSMessage.Question] = []
        for case .pointer(let instance) in contents(of: LocalSwarm.service) {
            for question in missingRecords(of: instance)
            where asked.count < Limits.localFollowUpCount
                && !asked.contains(where: { $0.question == question })
            {
                asked.append((question, now + DiscoverySettings.questionInterval))
                questions.append(question)
            }
        }
        return questions
    }

    private func missingRecords(of instance: DNSName) -> [DNSMessage.Question] {
        var (hasText, host): (Bool, DNSName?) = (false, nil)
        for content in contents(of: instance) {
            switch content {
            case .text(let texts) where !texts.contains(swarm.mark): return []
            case .text: hasText = true
            case .service(_, let name): host = name
            case .pointer, .address: break
            }
        }
        guard hasText, let host else { return [.init(instance, .service), .init(instance, .text)] }
        return contents(of: host).isEmpty ? [.init(host, .address4), .init(host, .address6)] : []
    }

    private func contents(of name: DNSName) -> [DNSMessage.Content] {
        cache.filter { $0.record.name == name }.map(\.record.content)
    }

    private func isOfOtherNode(_ record: DNSMessage.Record) -> Bool {
        func isOtherInstance(_ name: DNSName) -> Bool {
            name != ownInstance && name.labels.dropFirst().elementsEqual(LocalSwarm.service.labels)
        }
        switch record.content {
        case .pointer(let instance):
            return record.name == LocalSwarm.service && isOtherInstance(instance)
        case .service, .text: return isOtherInstance(record.name)
        case .address:
            return cache.contains {
                if case .service(_, record.name) = $0.record.content { true } else { false }
            }
        }
    }
}

extension DNSMessage.Record {
    fileprivate var isAddress: Bool { if case .address = content { true } else { false } }
}
