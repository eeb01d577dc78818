public import Primitives

/// The delays, intervals and record lifetimes of mDNS peer discovery (RFC 6762).
public enum DiscoverySettings {
    /// The range of the random delay before an mDNS response or a node's first mDNS message, which
    /// avoids collisions with other hosts (RFC 6762 sections 5.2 and 6).
    static let delays = Interval.milliseconds(20)...Interval.milliseconds(120)
    /// The minimum interval between multicasts of a node's mDNS records (RFC 6762 section 6).
    static let answerInterval = Interval.seconds(1)
    /// The number of unsolicited mDNS announcements that a node sends on joining a network (RFC
    /// 6762 section 8.3).
    static let announcementCount = 2
    /// The initial and maximum interval between mDNS queries, which doubles each time (RFC 6762
    /// section 5.2).
    static let questionInterval = Interval.seconds(1)
    static let questionIntervalMaximum = Interval.minutes(60)
    /// The next interval between mDNS queries: twice the previous one, within the minimum and
    /// maximum.
    public static func wait(after last: Interval) -> Interval {
        min(max(last * 2, questionInterval), questionIntervalMaximum)
    }
    /// The maximum interval between queries on a link where announcements cannot be heard, and
    /// between attempts to get the mDNS port.
    public static let retryIntervalMaximum = Interval.seconds(30)
    /// How long a node may stay without peers after it has found one, before that is a problem.
    static let connectTime = Interval.seconds(5)
    /// The time without an mDNS search after which a node resets its query backoff, since it must
    /// have had peers in the meantime.
    public static let forgetTime = Interval.minutes(1)
    /// The number of mDNS queries that a node sends if it already has peers, allowing for Wi-Fi
    /// loss. A node without peers keeps querying.
    static let questionCount = 3
    /// How long after an mDNS query a node that already has peers accepts responses. It has no need
    /// for later ones.
    static let answerTime = Interval.seconds(2)
    /// How long an mDNS record is cached while the other records of the same node are awaited.
    static let recordCacheTime = Interval.seconds(5)

    /// The TTLs of mDNS host records and of all other records (RFC 6762 section 10), and of legacy
    /// unicast responses (section 6.7).
    static let hostSeconds: UInt32 = 120
    static let serviceSeconds: UInt32 = 4_500
    static let plainSeconds: UInt32 = 10

    /// How long an ephemeral client waits for a first mDNS response if local discovery is optional,
    /// and at least if it is required.
    public static let lookTime = Interval.milliseconds(300)
    public static let searchTime = Interval.milliseconds(1_500)
    /// How long a client collects more mDNS responses after the first, since the node that answered
    /// first may be behind a firewall.
    public static let gatherTime = Interval.milliseconds(30)
}
