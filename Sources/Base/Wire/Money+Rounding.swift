extension Money {
    /// The amount in millionths of its currency, rounded down, or `UInt64.max` if it is too large.
    ///
    /// Invoices, payouts and earnings reports are all rounded here. Members round in the same way
    /// to check their statements, and the fleet's operator keeps the differences.
    public var micros: UInt64 { UInt64(clamping: femtos / 1_000_000_000) }
}
