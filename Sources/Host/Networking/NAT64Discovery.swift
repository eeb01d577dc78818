import Discovery
import Glibc
import Platform
import Primitives
import Synchronization

/// Finds the NAT64 prefix while this machine has no IPv4 uplink (RFC 7050).
///
/// Records and invitations carry IPv4 addresses as literals, which DNS64 cannot translate. A DNS
/// query can block for seconds, so it runs on a thread of its own.
final class NAT64Discovery: Sendable {
    /// The delays in seconds between retries of the DNS query for the NAT64 prefix, while the
    /// resolver does not respond.
    private static let retrySeconds: [UInt32] = [1, 2, 4, 8, 16, 32]

    /// The discovered NAT64 prefix and the status of the thread that queries DNS for it.
    private struct State {
        var prefix: NAT64Prefix?
        var isRunning = false
        /// Whether the network changed after the running DNS query for the NAT64 prefix started, so
        /// that the query must be repeated.
        var isOutdated = false
    }

    private let state = Mutex(State())

    var prefix: NAT64Prefix? { state.withLock { $0.prefix } }

    /// Rediscovers the NAT64 prefix for the current network in the background. Called at startup
    /// and after each network change.
    func refresh() {
        let isNeeded = hasOnlyIPv6Uplink()
        let starts = state.withLock { state in
            if !isNeeded { state.prefix = nil }
            state.isOutdated = state.isRunning
            guard isNeeded, !state.isRunning else { return false }
            state.isRunning = true
            return true
        }
        guard starts else { return }
        do {
            try PlainThread(name: "bored-nat64") { self.run() }.detach()
        } catch {
            state.withLock { $0.isRunning = false }
        }
    }

    private func run() {
        var waits = NAT64Discovery.retrySeconds[...]
        while true {
            var prefix: NAT64Prefix?
            do throws(ResolveError) {
                if hasOnlyIPv6Uplink() {
                    prefix = try PeerName(NAT64Prefix.discoveryName + ":9").addresses().lazy
                        .compactMap(NAT64Prefix.init(synthesized:)).first
                }
            } catch {
                // The resolver is often configured a moment after the address.
                if case .temporary = error, let seconds = waits.popFirst() {
                    sleep(seconds)
                    continue
                }
            }
            let isDone = state.withLock { state in
                guard !exchange(&state.isOutdated, with: false) else { return false }
                (state.prefix, state.isRunning) = (prefix, false)
                return true
            }
            if isDone { return }
        }
    }
}
