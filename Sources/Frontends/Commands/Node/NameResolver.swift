import Mailboxes
import Networking
import Platform
import Primitives

/// Resolves some names repeatedly, on a thread of its own because that can block for seconds.
struct NameResolver: ~Copyable {
    /// The result of one round of DNS lookups for all names.
    struct Answer: Sendable {
        var addresses: [PeerAddress] = []
        var error: ResolveError?
    }

    private static let waits = Interval.milliseconds(200)...Interval.seconds(30)
    private static let meteredWait = Interval.minutes(5)
    private static let lookInterval = Interval.milliseconds(50)

    private let names: [PeerName]
    private let answers = Mailbox<Answer>(capacity: 1)
    private var question: PlainThread?
    private var nextQuestion = SystemClock.now()
    private var wait = waits.lowerBound

    init(_ names: [PeerName]) { self.names = names }

    /// When to call `advance` again.
    var nextDeadline: Instant {
        question == nil ? nextQuestion : SystemClock.now() + Self.lookInterval
    }

    /// Starts a round if one is due and wanted, and returns the answer of one that has ended.
    mutating func advance(isMetered: Bool, isWanted: () -> Bool) throws -> Answer? {
        if let answer = answers.next() {
            question?.join()
            question = nil
            return answer
        }
        let now = SystemClock.now()
        guard question == nil, nextQuestion <= now else { return nil }
        if !names.isEmpty, isWanted() { try ask() } else { wait = Self.waits.upperBound }
        nextQuestion = now + wait
        wait = min(wait * 2, isMetered ? Self.meteredWait : Self.waits.upperBound)
        return nil
    }

    /// Makes the next round due at once, as after a network change.
    mutating func hurry() { (nextQuestion, wait) = (SystemClock.now(), Self.waits.lowerBound) }

    private mutating func ask() throws {
        let (names, answers) = (names, answers)
        question = try PlainThread(name: "bored-names") {
            var answer = Answer()
            for name in names {
                do throws(ResolveError) { answer.addresses += try name.addresses() } catch {
                    answer.error = error
                }
            }
            answers.post(answer)
        }
    }
}
