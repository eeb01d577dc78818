internal import Identity
internal import Primitives

/// Seals and opens the datagrams of exchanges, in buffers that it reuses.
struct ExchangeDatagram: Sendable {
    /// The link's number and the nonce, which are authenticated but not encrypted.
    struct Header {
        var link: UInt32
        var isResult: Bool
        var exchange: Int
        /// A request's fragment number, or a result's first cell.
        var index: Int

        fileprivate var nonce: UInt64 {
            (isResult ? 1 << 63 : 0) | UInt64(exchange) << 20 | UInt64(index)
        }
    }

    static let headerByteCount = 12
    static let bodyByteCount = Limits.datagramByteCount - headerByteCount - Sealing.tagByteCount

    /// The datagram to be sealed, whose body starts at `headerByteCount`.
    var outgoing = [UInt8](repeating: 0, count: Limits.datagramByteCount)
    /// The body of the datagram that was last opened.
    private(set) var body = [UInt8](repeating: 0, count: bodyByteCount)

    static func header(of datagram: Span<UInt8>) -> Header? {
        guard datagram.count >= headerByteCount + Sealing.tagByteCount else { return nil }
        let nonce = datagram.integer(at: 4, size: 8)
        return Header(
            link: UInt32(datagram.integer(at: 0, size: 4)), isResult: nonce < 0,
            exchange: (nonce & .max) >> 20, index: nonce & 0xF_FFFF)
    }

    /// Returns the size of the body, or nil if the datagram is not authentic.
    mutating func open(_ datagram: Span<UInt8>, _ header: Header, key: SealingKey) -> Int? {
        Sealing.open(
            datagram, headerByteCount: Self.headerByteCount, key: key, counter: header.nonce,
            into: &body)
    }

    mutating func send(
        _ header: Header, bodyByteCount: Int, key: SealingKey, to address: PeerAddress,
        into outbox: inout Outbox
    ) {
        outgoing.write(integer: Int(header.link), at: 0, size: 4)
        outgoing.write(integer: Int(truncatingIfNeeded: header.nonce), at: 4, size: 8)
        Sealing.seal(
            &outgoing, headerByteCount: Self.headerByteCount, bodyByteCount: bodyByteCount,
            key: key, counter: header.nonce)
        let count = Self.headerByteCount + bodyByteCount + Sealing.tagByteCount
        outbox.append(outgoing.span.extracting(0..<count), to: address)
    }
}
