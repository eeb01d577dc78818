/// A message's traffic class. Sessions send control messages first, then activations, then bulk.
public enum Priority: UInt8, Sendable, CaseIterable {
    /// The traffic class for the activations of running inference requests.
    case activation = 0
    /// The traffic class for small messages that maintain the mesh, which are sent first.
    case control = 1
    /// The traffic class for model downloads, which are sent last.
    case bulk = 2
}

/// A message addressed to one peer. Its first byte is its `MessageKind`.
public struct OutgoingMessage: Sendable {
    public var recipient: NodeID
    public var priority: Priority
    public var bytes: [UInt8]
    /// Whether generating a response's next token depends on this message, so that the delay of a
    /// retransmission would be noticeable.
    public var isUrgent: Bool

    public init(to recipient: NodeID, priority: Priority, bytes: [UInt8], isUrgent: Bool = false) {
        self.isUrgent = isUrgent
        self.recipient = recipient
        self.priority = priority
        self.bytes = bytes
    }
}

/// An ordered queue of the messages that protocol cores want to send. The node drains it after each
/// input and passes each message to its recipient's session.
public struct MessageQueue: ~Copyable {
    private var messages: Ring<OutgoingMessage>
    /// The total size in bytes of all outgoing messages ever added to this queue.
    public private(set) var sentByteCount = 0

    public init(capacity: Int = Limits.messageQueueCount) { messages = Ring(capacity: capacity) }

    public var count: Int { messages.count }
    public var isEmpty: Bool { messages.isEmpty }
    public var room: Int { messages.capacity - messages.count }

    /// Queues a message for sending to a peer. Traps if the queue is full, because `Limits` sizes
    /// it for the largest fan-out.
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
