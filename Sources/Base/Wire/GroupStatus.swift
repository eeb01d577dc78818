public import Primitives

/// Whether a computer helps with a leader's matmuls, and if not, why. The raw values go on the
/// wire.
public enum HelperState: UInt8, Sendable, CaseIterable {
    /// It can help, and has computed nothing lately.
    case ready = 0
    case helping = 1
    /// It has been asked, and is still mapping the weights.
    case asked = 2
    case busy = 3
    /// It is downloading the weights.
    case fetching = 4
    /// It lacks the weights, and may not download them or has no room for them.
    case lacksWeights = 5
    case lacksMemory = 6
    /// Its owner has turned tensor parallelism off, or limits its traffic.
    case refuses = 7
    /// Its software predates tensor parallelism.
    case older = 8
    /// The round trip to it is too long.
    case distant = 9
    /// No datagram of an exchange has come back from it.
    case silent = 10
    /// Its results come after the leader has computed them itself.
    case late = 11
    /// It has returned a wrong result.
    case faulty = 12
}

/// The computers that a leader has considered for its tensor-parallel group, and what they do.
public struct GroupStatus: Hashable, Sendable {
    public struct Helper: Hashable, Sendable {
        public var node: NodeID
        /// The fleet member, or else the node, that the helper's work is credited to.
        public var payee: NodeID
        public var state: HelperState
        /// The part of the leader's recent matmuls that it computed, in thousandths.
        public var share = 0

        public init(node: NodeID, payee: NodeID, state: HelperState) {
            (self.node, self.payee, self.state) = (node, payee, state)
        }
    }

    public static let helperCountMaximum = 16

    public var helpers: [Helper] = []
    /// The speed of shared matmuls as a percentage of their speed on the leader alone, or 0 until
    /// both have been timed.
    public var speedPercent = 0

    public init() {}

    public var isActive: Bool { helpers.contains { $0.state == .helping } }

    public init(from reader: inout ByteReader) throws(WireError) {
        speedPercent = Int(try reader.readUInt16())
        for _ in 0..<(try reader.readCount(limit: Self.helperCountMaximum)) {
            let (node, payee) = (try reader.read32(NodeID.self), try reader.read32(NodeID.self))
            let state = HelperState(rawValue: try reader.readUInt8()) ?? .refuses
            var helper = Helper(node: node, payee: payee, state: state)
            helper.share = try reader.readCount(limit: 1_000)
            helpers.append(helper)
        }
    }

    public func write(into writer: inout ByteWriter) {
        writer.write(UInt16(clamping: speedPercent))
        writer.writeVarint(helpers.count)
        for helper in helpers {
            writer.write(helper.node)
            writer.write(helper.payee)
            writer.write(helper.state.rawValue)
            writer.writeVarint(helper.share)
        }
    }

    /// Says which layout is in use and why, as in "tensor parallel, 1.7 times the matmul speed:
    /// den computes 48%".
    public func sentence(naming name: (NodeID) -> String) -> String {
        let speed = speedPercent == 0 ? "" : ", \(decimal(Double(speedPercent) / 100, 1))"
        let layout =
            isActive
            ? "tensor parallel" + (speed.isEmpty ? "" : speed + " times the matmul speed")
            : "not tensor parallel"
        let parts = helpers.map { "\(name($0.node)) \($0.words)" }
        return layout + ": " + parts.joined(separator: "; ")
    }
}

extension GroupStatus.Helper {
    fileprivate var words: String {
        switch state {
        case .ready: "is ready, but has not made steps faster"
        case .helping: "computes \((share + 5) / 10)%"
        case .asked: "has been asked"
        case .busy: "is in use or paused"
        case .fetching: "is fetching the weights"
        case .lacksWeights: "lacks the weights"
        case .lacksMemory: "has no memory to spare"
        case .refuses: "has it turned off"
        case .older: "needs an update"
        case .distant: "has too much latency, as on Wi-Fi"
        case .silent: "does not respond, which suggests a firewall"
        case .late: "responds too late"
        case .faulty: "returned a wrong result"
        }
    }
}
