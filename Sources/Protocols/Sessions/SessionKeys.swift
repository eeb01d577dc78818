internal import Identity
internal import Primitives

/// A session's pair of encryption keys, one per direction, derived from one handshake.
struct SessionKeys {
    /// The receiver index that a peer puts in its packet headers, so that this node can find the
    /// session keys.
    var localIndex: UInt32
    var remoteIndex: UInt32
    var sendKey: SealingKey
    var receiveKey: SealingKey
    var createdAt: Instant
    /// Whether this node initiated the handshake that produced a session's keys. The initiator
    /// normally starts the rekey.
    var isInitiator: Bool
    /// The bytes encrypted and decrypted with one pair of session keys, which decides when to
    /// rekey.
    var byteCount: UInt64 = 0

    private var isQuiet: Bool { byteCount < ProtocolConstants.quietByteCount }

    func wantsRenewal(at now: Instant, counter: UInt64, settings: SessionSettings) -> Bool {
        let age = now.since(createdAt)
        // The responder waits an eighth longer, so that both sides rarely rekey at once.
        let patience = isInitiator ? Interval.zero : settings.rekeyInterval / 8
        return (!isQuiet && age >= settings.rekeyInterval + patience)
            || age >= settings.quietRekeyInterval + patience
            || counter >= ProtocolConstants.keyPacketCount
    }

    /// Whether a session's keys are too old to use. Those of a busy session expire at 1.5 times the
    /// rekey interval (180 s). The two sides may count as busy at different times, so expiry
    /// requires twice the bytes that trigger a rekey.
    func isExpired(at now: Instant, settings: SessionSettings) -> Bool {
        let age = now.since(createdAt)
        let margin = settings.rekeyInterval / 2
        return
            (byteCount >= 2 * ProtocolConstants.quietByteCount
            && age >= settings.rekeyInterval + margin)
            || age >= settings.quietRekeyInterval + margin
    }
}

/// Detects replayed packet counters with a bitmap that slides in whole words (RFC 6479).
///
/// It remembers at least the last 8,128 counters; older ones count as seen. Storage grows from 8
/// words to 128 with the first counter above 511, so that short sessions stay small.
public struct ReplayWindow: Sendable {
    private static let wordCount = 128
    private static let smallWordCount = 8
    /// The size of the anti-replay window: how far a packet's counter may lag the highest one seen.
    public static let size = UInt64((wordCount - 1) * 64)

    private var words: [UInt64] = Array(repeating: 0, count: smallWordCount)
    private var next: UInt64 = 0

    public init() {}

    /// Whether a packet's counter is higher than all that the anti-replay window has seen.
    public func isHighest(_ counter: UInt64) -> Bool { counter >= next }

    /// Whether a packet's counter passes the replay check: it is neither seen before nor too old.
    public func isFresh(_ counter: UInt64) -> Bool {
        guard counter < next else { return counter < UInt64.max }
        guard next - counter <= Self.size else { return false }
        return words[index(counter)] & bit(counter) == 0
    }

    /// Records a packet's counter as seen in the anti-replay window. It must have passed `isFresh`.
    public mutating func mark(_ counter: UInt64) {
        if counter >= UInt64(words.count) * 64, words.count == Self.smallWordCount {
            words += Array(repeating: 0, count: Self.wordCount - Self.smallWordCount)
        }
        if counter >= next {
            let current = next == 0 ? 0 : (next - 1) >> 6
            let steps = min(counter >> 6 - current, UInt64(words.count))
            for step in 0..<steps { words[Int((current + 1 + step) % UInt64(words.count))] = 0 }
            next = counter + 1
        }
        words[index(counter)] |= bit(counter)
    }

    private func index(_ counter: UInt64) -> Int { Int((counter >> 6) % UInt64(words.count)) }
    private func bit(_ counter: UInt64) -> UInt64 { 1 << (counter & 63) }
}
