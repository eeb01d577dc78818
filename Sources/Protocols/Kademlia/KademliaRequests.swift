internal import Identity
internal import Primitives
internal import Wire

/// A request that waits for its reply.
struct KademliaRequest: Sendable {
    enum Purpose: Sendable {
        case lookup(LookupID, distances: [Int])
        case lookupAds(LookupID)
        case put(LookupID)
        case check(distances: [Int])
    }

    var peer: NodeID
    var purpose: Purpose
    var sentAt: Instant
    /// Whether a session stood when the request was sent, so that its round trip means something.
    var hadSession: Bool
    var softDeadline: Instant
    var hardDeadline: Instant
    var isSlow = false

    /// The lookup that the request belongs to, while it may still ask others.
    var lookup: LookupID? {
        switch purpose {
        case .lookup(let id, _), .lookupAds(let id): id
        case .put, .check: nil
        }
    }
}

/// Requests of this node: each ends with its reply or its timeout.
extension KademliaCore {
    /// A request with its timeouts: soft `max(150 ms, srtt + 4 var)`, hard 2 s.
    mutating func beginRequest(
        _ peer: NodeID, _ purpose: KademliaRequest.Purpose, at now: Instant
    ) -> UInt32 {
        let number = nextRequest
        nextRequest &+= 1
        let known = peers[peer]
        if known == nil { counters.strangersAsked += 1 }
        var soft = settings.softTimeoutUnknown
        if let roundTrip = known?.roundTrip, roundTrip.isMeasured {
            soft = max(
                settings.softTimeoutMinimum, roundTrip.smoothed + roundTrip.variation * 4)
        }
        // Also with a session: its way through the router may be closed by now.
        let needsChannel = record(of: peer)?.isHidden == true
        requests[number] = KademliaRequest(
            peer: peer, purpose: purpose, sentAt: now, hadSession: known != nil,
            softDeadline: now + min(soft, settings.hardTimeout),
            hardDeadline: now + (needsChannel ? settings.channelTimeout : settings.hardTimeout))
        counters.requestsSent += 1
        return number
    }

    /// Takes out the request that a reply belongs to; nil where the peer was not asked that.
    mutating func finishRequest(
        _ number: UInt32, from id: NodeID, at now: Instant,
        where fits: (KademliaRequest.Purpose) -> Bool
    ) -> KademliaRequest? {
        guard let request = requests[number], request.peer == id, fits(request.purpose) else {
            counters.repliesUnexpected += 1
            return nil
        }
        requests.remove(number)
        counters.requestsAnswered += 1
        if request.hadSession {
            peers.update(id) { $0.roundTrip.add(now.since(request.sentAt)) }
        }
        let roundTrip = peers[id]?.smoothedRoundTrip
        table.update(id) { entry in
            entry.score = min(entry.score + 1, TableEntry.scoreMaximum)
            entry.roundTrip = roundTrip
        }
        if let peer = peers[id], !peer.record.isTransient, table.entry(of: id) == nil {
            admit(peer, at: now)
        }
        return request
    }

    mutating func expireRequests(at now: Instant, into outgoing: inout MessageQueue) {
        for number in requests.keys {
            guard let request = requests[number] else { continue }
            if request.hardDeadline <= now {
                failRequest(number, at: now, into: &outgoing)
            } else if !request.isSlow, request.softDeadline <= now {
                requests.update(number) { $0.isSlow = true }
                guard let id = request.lookup, var lookup = lookups.remove(id) else { continue }
                lookup.mark(request.peer, .slow)
                advance(id, lookup, at: now, into: &outgoing)
            }
        }
    }

    /// Behind routers one end can lose a session without a word to the other, which notices only
    /// when it asks something. Lookups ask such a peer once more, in a new session.
    mutating func askAgain(_ peer: NodeID, at now: Instant, into outgoing: inout MessageQueue) {
        guard record(of: peer)?.isHidden == true else { return }
        for number in requests.keys {
            guard let request = requests[number], request.peer == peer, request.hadSession,
                let id = request.lookup, var lookup = lookups.remove(id)
            else { continue }
            requests.remove(number)
            lookup.mark(peer, .fresh)
            advance(id, lookup, at: now, into: &outgoing)
        }
    }

    /// A request was not answered: the peer's score falls, and the lookup goes on without it.
    mutating func failRequest(_ number: UInt32, at now: Instant, into outgoing: inout MessageQueue)
    {
        guard let request = requests.remove(number) else { return }
        counters.requestsMissed += 1
        checkGap = settings.livenessInterval
        countMiss(request.peer)
        if let record = record(of: request.peer) { cache.fail(record, at: now) }
        if case .put(let id) = request.purpose {
            if let topic = publications[id]?.topic { replicas.forget(topic) }
            countPut(id, stored: false, at: now, into: &outgoing)
        }
        guard let id = request.lookup, var lookup = lookups.remove(id) else { return }
        lookup.mark(request.peer, .failed)
        advance(id, lookup, at: now, into: &outgoing)
    }
}
