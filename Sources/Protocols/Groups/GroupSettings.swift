public import Primitives

/// Whether a computer shares matmuls with others.
public enum TensorParallelism: String, Sendable, CaseIterable {
    /// Only where that has been timed to be faster.
    case auto
    /// With every member that is willing, and waiting for their results.
    case on
    /// Neither as a leader nor as a helper.
    case off
}

/// The times and thresholds of tensor parallelism.
public enum GroupSettings {
    /// The longest round trip at which a helper is tried. A cable takes a few tenths of a
    /// millisecond, and Wi-Fi several milliseconds.
    public static let roundTripLimit = Interval.microseconds(1_500)
    /// The smallest layer or output head for which a group is formed, and the fewest bytes of
    /// weights in an exchange. Less is computed before a datagram has crossed a cable.
    public static let pieceByteMinimum: UInt64 = 8 << 20
    static let exchangeByteMinimum = 256 << 10

    /// A helper downloads all of a leader's weights, so it does so only if it has the memory for
    /// 1/n of them, where n is this value.
    public static let downloadShareDivisor = 8
    /// How often a leader that has work looks for helpers, and repeats a question that was
    /// declined or not answered.
    static let reviewInterval = Interval.seconds(2)
    /// How long a helper stays ready after it was last asked, and when a leader asks again.
    static let leaseTime = Interval.minutes(5)
    static let renewalTime = Interval.minutes(1)
    /// How long a leader does without a helper that was of no use, or returned a wrong result.
    static let retryTime = Interval.minutes(1)
    static let banTime = Interval.hours(24)
    /// How long a leader waits before it tries a distant neighbor's other addresses again.
    static let pathRetryTime = Interval.minutes(10)

    /// With `on`, how long a leader waits for results, and after how many fruitless exchanges it
    /// mostly stops waiting for a helper.
    static let patience = Interval.milliseconds(20)
    static let patientExchangeCount = 8
    /// After how many fruitless exchanges a helper is dropped, once it has had time to read its
    /// weights.
    static let fruitless = (exchangeCount: 64, time: Interval.seconds(5))
}
