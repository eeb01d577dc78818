public import Primitives

/// The requests that an API server has answered, and the tokens that their `usage` fields reported.
public struct ServedTokens: Hashable, Sendable {
    public var requestCount = 0
    /// The prompt tokens that did not come from the prefix cache.
    public var inputCount = 0
    public var cachedCount = 0
    public var outputCount = 0

    public init(
        requestCount: Int = 0, inputCount: Int = 0, cachedCount: Int = 0, outputCount: Int = 0
    ) {
        (self.requestCount, self.inputCount) = (requestCount, inputCount)
        (self.cachedCount, self.outputCount) = (cachedCount, outputCount)
    }

    /// The four counts, in the order in which files have them.
    public var counts: [Int] { [requestCount, inputCount, cachedCount, outputCount] }

    public init(counts: [Int]) {
        self.init(
            requestCount: counts[0], inputCount: counts[1], cachedCount: counts[2],
            outputCount: counts[3])
    }

    public static func += (sum: inout Self, more: Self) {
        sum = Self(counts: zip(sum.counts, more.counts).map(+))
    }
}

/// The running total of what one process of an API server has served one customer with one model
/// on one day. As with a voucher, the highest total of a key replaces all others, so a row can be
/// copied, restored and imported any number of times.
public struct UsageRow: Hashable, Sendable {
    public struct Key: Hashable, Sendable {
        /// The bits that are all set in the serial of a batch, and never in that of a process.
        public static let batchMark: UInt64 = 0xFFFFF << 44

        /// The random number of the server's process, or of a batch.
        public var serial: UInt64
        public var day: CalendarDay
        public var customer: CustomerID
        public var model: String
        /// Whether the requests are streams that the customer closed before their `usage` came.
        public var isCanceled: Bool

        public init(
            serial: UInt64, day: CalendarDay, customer: CustomerID, model: String, isCanceled: Bool
        ) {
            (self.serial, self.day, self.customer) = (serial, day, customer)
            (self.model, self.isCanceled) = (model, isCanceled)
        }

        public var isOfBatch: Bool { serial >= Self.batchMark }

        public var encoded: [UInt8] {
            var writer = ByteWriter()
            writer.write(serial)
            writer.write(day)
            writer.write(customer.rawValue)
            writer.writeString(model)
            writer.write(UInt8(isCanceled ? 1 : 0))
            return writer.bytes
        }
    }

    /// The largest count, which leaves room for sums and prices.
    public static let countLimit = 1 << 40

    public var key: Key
    public var tokens: ServedTokens

    public init(_ key: Key, _ tokens: ServedTokens) { (self.key, self.tokens) = (key, tokens) }

    public init(from reader: inout ByteReader) throws(WireError) {
        key = Key(
            serial: try reader.readUInt64(), day: try reader.readDay(),
            customer: CustomerID(rawValue: try reader.readUInt64()),
            model: try reader.readString(limit: 1_024), isCanceled: try reader.readUInt8() != 0)
        tokens = ServedTokens(
            counts: try (0..<4).map { _ throws(WireError) in
                try reader.readCount(limit: Self.countLimit)
            })
    }

    public var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(key.encoded)
        for count in tokens.counts { writer.writeVarint(count) }
        return writer.bytes
    }
}
