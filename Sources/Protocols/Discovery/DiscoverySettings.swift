public import Primitives

/// How often something is said on the local network, after RFC 6762.
public enum DiscoverySettings {
    /// So long by chance answers wait, and the first words of a node: others may speak in the same
    /// moment (sections 5.2 and 6).
    static let delays = Interval.milliseconds(20)...Interval.milliseconds(120)
    /// A node's records go to everybody once in such a time at most (section 6).
    static let answerInterval = Interval.seconds(1)
    /// How often a node tells of itself unasked when it comes into a network (section 8.3).
    static let announcementCount = 2
    /// From one question to the next; doubled each time, up to the longest (section 5.2).
    static let questionInterval = Interval.seconds(1)
    static let questionIntervalMaximum = Interval.minutes(60)
    /// The time to the next question, by the time before the last one.
    public static func wait(after last: Interval) -> Interval {
        min(max(last * 2, questionInterval), questionIntervalMaximum)
    }
    /// Who did not look for so long had peers meanwhile, and begins anew.
    public static let forgetTime = Interval.minutes(1)
    /// Questions of a node that has peers elsewhere: Wi-Fi loses some. Whoever has no peer goes on.
    static let questionCount = 3
    /// So long after a question a node with peers takes answers; of later ones it has no need.
    static let answerTime = Interval.seconds(2)
    /// How long a record is cached while the rest of its node's records are awaited.
    static let recordCacheTime = Interval.seconds(5)

    /// For how long others keep what depends on the machine's address, and everything else (section
    /// 10), and plain DNS anything (section 6.7).
    static let hostSeconds: UInt32 = 120
    static let serviceSeconds: UInt32 = 4_500
    static let plainSeconds: UInt32 = 10

    /// How long a visitor awaits a first answer where it can do without, and where it can't: then
    /// it asks a second time.
    public static let lookTime = Interval.milliseconds(300)
    public static let searchTime = Interval.milliseconds(1_500)
    public static let secondQuestionTime = Interval.seconds(1)
    /// So long after the first answer it takes others: the first node may have a firewall.
    public static let gatherTime = Interval.milliseconds(30)
}
