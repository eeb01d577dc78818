internal import Primitives

/// Decides when to dial the addresses that the mainline DHT returns. Many are stale or false.
///
/// Two nodes behind NAT connect only if both dial within a mapping's lifetime. A node that has just
/// arrived or lost a peer therefore dials often enough to keep its mapping open, and for longer
/// than the other side waits between its own attempts.
struct DialSchedule: Sendable {
    private struct Entry: Sendable {
        var listedAt: Instant
        var nextTry = Instant.origin
        var tryCount = 0
        var hasConnected = false

        var isEager: Bool { tryCount < RendezvousSettings.eagerDialCount }
    }

    private var entries = OrderedTable<PeerAddress, Entry>()
    private var eagerDials = TokenBucket(Limits.eagerRendezvousDials)
    private var lateDials = TokenBucket(Limits.lateRendezvousDials)
    private var random: SeededRandom

    init(seed: UInt64) { random = SeededRandom(seed: seed) }

    func contains(_ address: PeerAddress) -> Bool { entries.contains(address) }

    mutating func add(_ address: PeerAddress, at now: Instant) {
        guard !entries.contains(address) else {
            return entries.update(address) { $0.listedAt = now }
        }
        if entries.count == Limits.rendezvousAddressCount {
            entries.remove(entries.keys[random.below(entries.count)])
        }
        entries[address] = Entry(listedAt: now)
    }

    /// Dials every address as if it were new, because this node's own address is.
    mutating func restart() {
        for index in entries.keys.indices {
            entries.update(at: index) { $0 = Entry(listedAt: $0.listedAt) }
        }
    }

    /// The addresses to dial now, the least tried first.
    ///
    /// - Parameter members: The addresses of this node and of those that it is in touch with.
    mutating func takeDue(besides members: [PeerAddress], at now: Instant) -> [PeerAddress] {
        entries.removeAll { $1.listedAt + RendezvousSettings.addressLifetime <= now }
        var due: [(address: PeerAddress, entry: Entry)] = []
        for (address, var entry) in zip(entries.keys, entries.values) {
            let isHostKnown = members.contains { $0.hasSameHost(as: address) }
            if members.contains(address) {
                entry.hasConnected = true
            } else if entry.hasConnected, !isHostKnown {
                entry = Entry(listedAt: entry.listedAt)
            }
            entries[address] = entry
            if !entry.hasConnected, entry.nextTry <= now, entry.isEager || !isHostKnown {
                due.append((address, entry))
            }
        }
        due.shuffle(using: &random)
        due.sort { $0.entry.tryCount < $1.entry.tryCount }
        return due.prefix(RendezvousSettings.dialBatchCount).compactMap { address, entry in
            guard entry.isEager ? eagerDials.take(at: now) : lateDials.take(at: now) else {
                return nil
            }
            let wait =
                entry.isEager
                ? RendezvousSettings.eagerDialInterval
                : random.jittered(RendezvousSettings.lateDialInterval)
            entries.update(address) { ($0.nextTry, $0.tryCount) = (now + wait, $0.tryCount + 1) }
            return address
        }
    }
}
