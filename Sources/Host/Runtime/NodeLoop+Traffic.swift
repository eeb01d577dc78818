extension NodeLoop {
    /// Bytes sent and received, IP and UDP headers included.
    public var trafficByteCount: UInt64 { socket.trafficByteCount }
}
