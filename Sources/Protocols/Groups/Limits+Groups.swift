public import Primitives

extension Limits {
    /// The most helpers of one leader, and the most leaders of one helper.
    public static let groupHelperCount = 7
    static let groupLeaderCount = 16
    /// The most deleted models that a helper remembers.
    static let forgoneModelCount = 64
    /// The most matmuls in an exchange, and the most input rows in each.
    public static let exchangeMatmulCount = 256
    static let exchangeRowCount = 32
    /// The most bytes in an exchange's request.
    public static let exchangeByteCount = 512 * 1_024
    /// The most cells in an exchange's result. A cell is 32 outputs for one input row.
    public static let exchangeCellCount = 1 << 16
    /// The most datagrams that one call to a leader or helper queues.
    public static let exchangeDatagramCount = 512
    /// The most kinds of exchange whose shares and times a leader remembers.
    static let exchangeKindCount = 64
}
