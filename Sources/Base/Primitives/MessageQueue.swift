/// A message's traffic class. Sessions send control messages first, then activations, then bulk.
public enum Priority: UInt8, Sendable, CaseIterable {
    /// Steps of running requests.
    case activation = 0
    /// Everything small that keeps the mesh together.
    case control = 1
    /// Pieces of models.
    case bulk = 2
}

/// One message for one peer. Its first byte is its `MessageKind`.
public struct OutgoingMessage: Sendable {
    public var recipient: NodeID
    public var priority: Priority
    public var bytes: [UInt8]
    /// The next token waits for this message, so a retransmission would be noticed.
    public var isUrgent: Bool

    public init(to recipient: NodeID, priority: Priority, bytes: [UInt8], isUrgent: Bool = false) {
        self.isUrgent = isUrgent
        self.recipient = recipient
        self.priority = priority
        self.bytes = bytes
    }
}

/// Messages that protocol cores want delivered, in order; the composite drains it after each input
/// and gives each one to the recipient's session.
public struct MessageQueue: ~Copyable {
    private var messages: Ring<OutgoingMessage>
    /// Of all messages so far.
    public private(set) var sentByteCount = 0

    public init(capacity: Int = Limits.messageQueueCount) { messages = Ring(capacity: capacity) }

    public var count: Int { messages.count }
    public var isEmpty: Bool { messages.isEmpty }
    public var room: Int { messages.capacity - messages.count }

    /// Adds a message; traps when full, because `Limits` derives the size from the largest fan-out.
    public mutating func send(
        _ bytes: [UInt8], to recipient: NodeID, priority: Priority = .control,
        isUrgent: Bool = false
    ) {
        sentByteCount += bytes.count
        let added = messages.append(
            OutgoingMessage(to: recipient, priority: priority, bytes: bytes, isUrgent: isUrgent))
        precondition(added, "messages overflow: the composite must drain between inputs")
    }

    public mutating func next() -> OutgoingMessage? { messages.popFirst() }
}
