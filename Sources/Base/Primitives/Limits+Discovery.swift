/// Limits on local discovery and invite codes.
extension Limits {
    /// The size of an mDNS message (RFC 6762 section 17). Larger ones are dropped.
    public static let localMessageByteCount = 9_000
    /// Questions and records per message. A message with more is dropped.
    public static let localRecordCount = 512
    /// Local nodes reported per discovery round. The rest are skipped, because the reported ones
    /// know them.
    public static let localNodeCount = 16
    /// Records cached per link while a node's remaining records are awaited, and follow-up queries
    /// per second. More are dropped. This many queries fit in one Ethernet frame.
    public static let localCachedRecordCount = 128
    public static let localFollowUpCount = 16
    /// Local networks, and this machine's addresses in each. Further ones are not used.
    public static let localLinkCount = 16
    public static let localLinkAddressCount = 4
    /// Pending unicast replies. More are not sent.
    public static let localReplyCount = 32

    /// The length of an invite code, including anything that mail programs insert, and its decoded
    /// size.
    public static let invitationCharacterCount = 4_096
    public static let invitationByteCount = 1_024
}
