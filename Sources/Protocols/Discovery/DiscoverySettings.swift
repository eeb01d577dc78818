public import Primitives

/// The timing of mDNS discovery. Section numbers refer to RFC 6762.
public enum DiscoverySettings {
    /// The random delay before a response or a node's first message, which avoids collisions with
    /// other hosts (sections 5.2 and 6).
    static let delays = Interval.milliseconds(20)...Interval.milliseconds(120)
    /// The minimum interval between multicasts of a node's records (section 6).
    static let answerInterval = Interval.seconds(1)
    /// The number of unsolicited announcements on joining a network (section 8.3).
    static let announcementCount = 2
    /// The initial and maximum interval between queries, which doubles each time (section 5.2).
    static let questionInterval = Interval.seconds(1)
    static let questionIntervalMaximum = Interval.minutes(60)
    /// The next query interval, given the previous one.
    public static func wait(after last: Interval) -> Interval {
        min(max(last * 2, questionInterval), questionIntervalMaximum)
    }
    /// A node that has not searched for this long had peers in the meantime, and restarts its
    /// backoff.
    public static let forgetTime = Interval.minutes(1)
    /// The number of queries from a node that already has peers, allowing for Wi-Fi loss. A node
    /// without peers keeps querying.
    static let questionCount = 3
    /// How long after a query a node with peers accepts responses. It has no need for later ones.
    static let answerTime = Interval.seconds(2)
    /// How long a record is cached while the rest of its node's records are awaited.
    static let recordCacheTime = Interval.seconds(5)

    /// The TTLs of host records and of all other records (section 10), and of legacy unicast
    /// responses (section 6.7).
    static let hostSeconds: UInt32 = 120
    static let serviceSeconds: UInt32 = 4_500
    static let plainSeconds: UInt32 = 10

    /// How long an ephemeral client waits for a first response if discovery is optional, and if it
    /// is required. In the second case it repeats its query after `secondQuestionTime`.
    public static let lookTime = Interval.milliseconds(300)
    public static let searchTime = Interval.milliseconds(1_500)
    public static let secondQuestionTime = Interval.seconds(1)
    /// How long to collect more responses after the first, since that node may be behind a
    /// firewall.
    public static let gatherTime = Interval.milliseconds(30)
}
