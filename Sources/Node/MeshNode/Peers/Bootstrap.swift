import Primitives

/// The retry schedule for bootstrap peers.
///
/// The list may name every machine of a company, with few of them running. Only a few addresses are
/// tried at a time, and the backoff grows with the length of the list.
struct Bootstrap: Sendable {
    private struct Contact: Sendable {
        var address: PeerAddress
        var nextTry: Instant
        var tryCount = 0
        /// Whether the last attempt to contact a bootstrap peer timed out.
        var isSilent = false
    }

    /// These span the five minutes for which dynamic DNS records are commonly cached.
    private static let earlyRetries = (count: 16, interval: Interval.seconds(20))

    private var contacts: [Contact] = []
    private var random: SeededRandom
    /// The maximum backoff for retrying a bootstrap peer, if there are only a few of them.
    private let longestWait: Interval
    /// The earliest time at which the next batch of bootstrap peers is contacted.
    private var nextTurn = Instant.origin
    /// Whether the node has peers. Bootstrap peers are then still tried occasionally, so that two
    /// halves of a swarm that started separately can merge.
    var isSatisfied = false

    /// Creates an empty retry schedule for bootstrap peers.
    ///
    /// - Parameter isClient: A client retries sooner, because a user is waiting.
    init(random: SeededRandom, isClient: Bool) {
        self.random = random
        longestWait =
            isClient
            ? NodeSettings.clientBootstrapIntervalMaximum : NodeSettings.bootstrapIntervalMaximum
    }

    var nextDeadline: Instant {
        guard let next = contacts.map(\.nextTry).min() else { return .never }
        return max(next, nextTurn)
    }

    func contains(_ address: PeerAddress) -> Bool { contacts.contains { $0.address == address } }

    mutating func add(_ address: PeerAddress, at now: Instant) {
        guard !address.isUnspecified, contacts.count < Limits.firstContactCount,
            !contains(address)
        else { return }
        contacts.append(Contact(address: address, nextTry: now))
    }

    mutating func note(isSilent: Bool, at address: PeerAddress) {
        guard let index = contacts.firstIndex(where: { $0.address == address }) else { return }
        contacts[index].isSilent = isSilent
    }

    /// Gives a new address on the internet a few more attempts, even if the node has other peers.
    /// Its NAT may let this node in only once it has learned of this node's address too.
    mutating func retrySoon(_ address: PeerAddress, at now: Instant) {
        guard !address.isPrivate, contacts.count <= NodeSettings.firstContactTurnCount,
            let index = contacts.firstIndex(where: { $0.address == address }),
            contacts[index].tryCount < Self.earlyRetries.count
        else { return }
        contacts[index].nextTry = min(contacts[index].nextTry, now + Self.earlyRetries.interval)
    }

    /// Whether there are bootstrap peers on the internet, and all of them have timed out.
    var isInternetSilent: Bool {
        var hasPublicContact = false
        for contact in contacts where !contact.address.isPrivate {
            guard contact.isSilent else { return false }
            hasPublicContact = true
        }
        return hasPublicContact
    }

    mutating func remove(_ address: PeerAddress) { contacts.removeAll { $0.address == address } }
    mutating func removeAll() { contacts = [] }

    /// Returns the addresses of the bootstrap peers to try now, least tried first, and increases
    /// their backoff.
    mutating func due(at now: Instant) -> [PeerAddress] {
        guard nextTurn <= now else { return [] }
        let waiting = contacts.indices.filter { contacts[$0].nextTry <= now }.sorted {
            (contacts[$0].tryCount, $0) < (contacts[$1].tryCount, $1)
        }
        var due: [PeerAddress] = []
        for index in waiting.prefix(NodeSettings.firstContactTurnCount) {
            due.append(contacts[index].address)
            contacts[index].nextTry = now + random.jittered(wait(after: contacts[index].tryCount))
            contacts[index].tryCount += 1
        }
        if !due.isEmpty { nextTurn = now + NodeSettings.firstContactTurn }
        return due
    }

    private func wait(after tryCount: Int) -> Interval {
        if isSatisfied {
            return max(NodeSettings.bootstrapRestInterval, .seconds(10) * contacts.count)
        }
        let longest = max(longestWait, .milliseconds(500) * contacts.count)
        return Interval.seconds(1).doubled(tryCount, upTo: longest)
    }

    /// Resets the backoff of all bootstrap peers, after the node lost its last peer or the network
    /// changed.
    mutating func restart(at now: Instant) {
        isSatisfied = false
        for index in contacts.indices {
            contacts[index].tryCount = 0
            contacts[index].nextTry = now
        }
    }
}
