internal import Identity
internal import Primitives
internal import Wire

/// An outgoing DHT request that is awaiting its reply.
struct KademliaRequest: Sendable {
    /// The operation that a DHT request belongs to (a lookup, a store or a liveness check), which
    /// determines the expected reply.
    enum Purpose: Sendable {
        case lookup(LookupID, distances: [Int])
        case lookupAds(LookupID)
        case put(LookupID)
        case check(distances: [Int])
    }

    var peer: NodeID
    var purpose: Purpose
    var sentAt: Instant
    /// Whether a session with the peer existed when a DHT request was sent. Only then is the reply
    /// time a valid round-trip sample.
    var hadSession: Bool
    var softDeadline: Instant
    var hardDeadline: Instant
    var isSlow = false

    /// The DHT lookup that this request belongs to; nil for a store request or a liveness check.
    var lookup: LookupID? {
        switch purpose {
        case .lookup(let id, _), .lookupAds(let id): id
        case .put, .check: nil
        }
    }
}

/// Tracking of outgoing DHT requests, each of which ends with a reply or a timeout.
extension KademliaCore {
    /// Registers an outgoing DHT request and returns its number. By default it counts as slow after
    /// `max(150 ms, srtt + 4 var)` and fails after 2 s.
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
        // This applies even with a session, whose NAT mapping may have expired.
        let needsChannel = record(of: peer)?.isHidden == true
        requests[number] = KademliaRequest(
            peer: peer, purpose: purpose, sentAt: now, hadSession: known != nil,
            softDeadline: now + min(soft, settings.hardTimeout),
            hardDeadline: now + (needsChannel ? settings.channelTimeout : settings.hardTimeout))
        counters.requestsSent += 1
        return number
    }

    /// Removes and returns the pending DHT request that a reply belongs to; nil if the reply was
    /// not expected.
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

    /// Retries the DHT lookup requests that were pending in a closed session, using a new one.
    /// Behind NAT, one side can lose a session silently, and the other notices only when it sends a
    /// request.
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

    /// Handles an unanswered DHT request: lowers the peer's score in the routing table, and
    /// continues the lookup without that peer.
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
