import Mailboxes
import MeshNode
import Networking
import Platform
import Primitives
import Runtime

/// Resolves the `--peer` names repeatedly while the node has no peers, because other containers of
/// a service may start later than this one.
///
/// Resolution can block for seconds, so it runs on its own thread.
struct ContactSearch: ~Copyable {
    private let names: [PeerName]
    private let answers = Mailbox<Answer>(capacity: 1)
    private var question: PlainThread?
    private var nextQuestion = SystemClock.now()
    private var wait = Interval.milliseconds(200)
    private var hasComplained = false

    /// The result of one round of DNS lookups for all `--peer` names.
    private struct Answer: Sendable {
        var addresses: [PeerAddress] = []
        var error: ResolveError?
    }

    init(_ names: [PeerName]) { self.names = names }

    /// Starts DNS lookups of the `--peer` names if they are due, passes resolved addresses to the
    /// node, and returns when to call this again.
    mutating func advance(_ loop: inout NodeLoop, _ log: NodeLog) throws -> Instant {
        if let answer = answers.next() { take(answer, &loop, log) }
        let now = SystemClock.now()
        if question == nil, nextQuestion <= now {
            if loop.node.peerCount > 0 { wait = Self.longestWait } else { try ask() }
            nextQuestion = now + wait
            wait = min(wait * 2, Self.longestWait)
        }
        return question == nil ? nextQuestion : now + Self.lookInterval
    }

    /// Retries the DNS lookups of the `--peer` names immediately, because a network change may have
    /// made them resolvable.
    mutating func hurry() {
        nextQuestion = SystemClock.now()
        wait = .milliseconds(200)
    }

    private static let longestWait = Interval.seconds(30)
    private static let lookInterval = Interval.milliseconds(50)

    private mutating func ask() throws {
        guard !names.isEmpty else { return }
        let (names, answers) = (names, answers)
        question = try PlainThread(name: "bored-names") {
            var answer = Answer()
            for name in names {
                do throws(ResolveError) {
                    answer.addresses += try name.addresses()
                } catch {
                    answer.error = error
                }
            }
            answers.post(answer)
        }
    }

    private mutating func take(_ found: Answer, _ loop: inout NodeLoop, _ log: NodeLog) {
        question?.join()
        question = nil
        var answer = found
        if let error = answer.error, !hasComplained {
            log.write("waiting", "for a peer: \(error)")
            hasComplained = true
        }
        if loop.address.isIPv4, let other = answer.addresses.first {
            answer.addresses.removeAll { !$0.isIPv4 }
            if answer.addresses.isEmpty, !hasComplained {
                hasComplained = true
                log.write(
                    "waiting",
                    "for a peer: \(other) is IPv6-only, but this node is on IPv4. Start it with "
                        + "--listen [::]:\(loop.address.port)")
            }
        }
        loop.with { node, now, outbox in node.meet(answer.addresses, at: now, into: &outbox) }
    }
}
