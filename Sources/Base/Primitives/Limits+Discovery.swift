/// What the local network and invitations can make grow.
extension Limits {
    /// Bytes of one message of multicast DNS (RFC 6762 section 17); longer ones are dropped.
    public static let localMessageByteCount = 9_000
    /// Questions and records in one message; one with more is dropped.
    public static let localRecordCount = 512
    /// Nodes of the local network that are handed to the node after one look round; more of them
    /// are passed by, since these know them.
    public static let localNodeCount = 16
    /// Records cached per link while nodes' other records are awaited, and the queries for those
    /// per second; more are dropped. So many queries fit into one Ethernet frame.
    public static let localCachedRecordCount = 128
    public static let localFollowUpCount = 16
    /// Networks that this machine is in, and its addresses in each; further ones are not used.
    public static let localLinkCount = 16
    public static let localLinkAddressCount = 4
    /// Answers that wait for their moment, for askers who get one of their own; more are not given.
    public static let localReplyCount = 32

    /// An invitation's text with whatever mail programs put in between, and what it holds.
    public static let invitationCharacterCount = 4_096
    public static let invitationByteCount = 1_024
}
