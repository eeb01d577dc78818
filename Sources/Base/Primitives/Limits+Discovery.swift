/// Limits on mDNS peer discovery and invite codes.
extension Limits {
    /// The maximum size of an mDNS message (RFC 6762 section 17). Larger ones are dropped.
    public static let localMessageByteCount = 9_000
    /// The maximum number of questions and records in an mDNS message. A message with more is
    /// dropped.
    public static let localRecordCount = 512
    /// The maximum number of nodes that one mDNS search reports. The rest are skipped, because they
    /// can be found through the reported ones.
    public static let localNodeCount = 16
    /// The maximum number of mDNS records cached per network while a node's remaining records are
    /// awaited, and of follow-up queries for them per second. More are dropped. This many queries
    /// fit in one Ethernet frame.
    public static let localCachedRecordCount = 128
    public static let localFollowUpCount = 16
    /// The maximum number of local networks on which mDNS runs. Further ones are not used.
    public static let localLinkCount = 16
    /// The maximum number of pending unicast mDNS replies. More are not sent.
    public static let localReplyCount = 32

    /// The maximum length of an invite code, including anything that mail programs insert, and its
    /// maximum decoded size.
    public static let invitationCharacterCount = 4_096
    public static let invitationByteCount = 1_024
}
