public import Primitives

/// A DNS name: a sequence of case-insensitive labels (RFC 1035 section 2.3.3).
public struct DNSName: Hashable, Sendable {
    public let labels: [String]

    public init(labels: [String]) { self.labels = labels.map { $0.lowercased() } }

    /// Parses a dotted DNS name such as `_bored._udp.local`.
    public init(_ text: String) { self.init(labels: text.split(separator: ".").map(String.init)) }

    /// Returns the subdomain that results from prepending `label` to this DNS name.
    public func child(_ label: String) -> DNSName { DNSName(labels: [label] + labels) }
}

/// A multicast DNS message (RFC 6762), limited to what DNS-SD (RFC 6763) needs.
public struct DNSMessage: Hashable, Sendable {
    /// The supported DNS record types, from RFCs 1035, 2782 and 3596.
    public enum Kind: UInt16, Sendable {
        case address4 = 1
        case pointer = 12
        case text = 16
        case address6 = 28
        case service = 33
        case any = 255
    }

    /// A DNS question, which asks for the records of one name and type.
    public struct Question: Hashable, Sendable {
        public var name: DNSName
        /// The record type that a DNS question asks for, or nil if it is unsupported.
        public var kind: Kind?

        public init(_ name: DNSName, _ kind: Kind) {
            self.name = name
            self.kind = kind
        }

        fileprivate init(_ name: DNSName, number: UInt16) {
            self.name = name
            kind = Kind(rawValue: number)
        }
    }

    /// The data of a PTR, SRV, TXT or address record.
    public enum Content: Hashable, Sendable {
        case pointer(DNSName)
        case service(port: UInt16, host: DNSName)
        case text([String])
        /// The IP address in a DNS A or AAAA record. Its port is always 0.
        case address(PeerAddress)

        var kind: Kind {
            switch self {
            case .pointer: .pointer
            case .service: .service
            case .text: .text
            case .address(let address): address.isIPv4 ? .address4 : .address6
            }
        }
    }

    /// A DNS resource record: a name, a time to live and typed data.
    public struct Record: Hashable, Sendable {
        public var name: DNSName
        /// Whether no other host has records of this name and type (the cache-flush bit, RFC 6762
        /// section 10.2).
        public var isUnique: Bool
        /// A DNS record's time to live, in seconds. In mDNS, 0 withdraws the record.
        public var seconds: UInt32
        public var content: Content

        public init(_ name: DNSName, isUnique: Bool, seconds: UInt32, _ content: Content) {
            self.name = name
            self.isUnique = isUnique
            self.seconds = seconds
            self.content = content
        }

        func answers(_ question: Question) -> Bool {
            name == question.name && (question.kind == .any || question.kind == content.kind)
        }
    }

    /// The DNS message ID. In mDNS it is zero, except in legacy unicast queries and their
    /// responses.
    public var id: UInt16 = 0
    public var isAnswer: Bool
    public var questions: [Question] = []
    /// The answer section of a DNS message. In an mDNS query, it lists the answers that the querier
    /// already knows.
    public var answers: [Record] = []
    /// The additional section of a DNS response: records that the querier is likely to need next.
    public var additions: [Record] = []

    public init(isAnswer: Bool) { self.isAnswer = isAnswer }
}

// MARK: reading

extension DNSMessage {
    /// Decodes a DNS message, skipping records of unsupported types.
    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = DNSReader(bytes)
        id = try reader.readUInt16()
        let flags = try reader.readUInt16()
        isAnswer = flags & 0x8000 != 0
        // Accept only standard queries and responses without an error (RFC 6762 section 18).
        guard flags & 0x780F == 0 else { throw .invalid }
        var counts: [Int] = []
        for _ in 0..<4 { counts.append(Int(try reader.readUInt16())) }
        guard counts.reduce(0, +) <= Limits.localRecordCount else { throw .overLimit }
        for _ in 0..<counts[0] {
            let name = try reader.readName()
            questions.append(Question(name, number: try reader.readUInt16()))
            _ = try reader.readUInt16()
        }
        for _ in 0..<counts[1] {
            if let record = try reader.readRecord() { answers.append(record) }
        }
        for _ in 0..<counts[2] { _ = try reader.readRecord() }
        for _ in 0..<counts[3] {
            if let record = try reader.readRecord() { additions.append(record) }
        }
    }
}

/// Reads the big-endian fields and compressed names of a DNS message (RFC 1035 section 4.1.4).
private struct DNSReader {
    private let bytes: [UInt8]
    private var index = 0

    init(_ bytes: [UInt8]) { self.bytes = bytes }

    private mutating func readUInt8() throws(WireError) -> UInt8 {
        guard index < bytes.count else { throw .truncated }
        defer { index += 1 }
        return bytes[index]
    }

    mutating func readUInt16() throws(WireError) -> UInt16 {
        UInt16(try readUInt8()) << 8 | UInt16(try readUInt8())
    }

    private mutating func readWord(_ byteCount: Int) throws(WireError) -> UInt64 {
        var value: UInt64 = 0
        for _ in 0..<byteCount { value = value << 8 | UInt64(try readUInt8()) }
        return value
    }

    private mutating func readText(_ byteCount: Int) throws(WireError) -> String {
        guard bytes.count - index >= byteCount else { throw .truncated }
        defer { index += byteCount }
        return String(decoding: bytes[index..<index + byteCount], as: UTF8.self)
    }

    mutating func readName() throws(WireError) -> DNSName {
        var labels: [String] = []
        var byteCount = 0
        var end: Int?
        // Each pointer must lead further back than the last, so that names cannot loop.
        var lowest = index
        while true {
            let length = Int(try readUInt8())
            if length & 0xC0 == 0xC0 {
                let target = (length & 0x3F) << 8 | Int(try readUInt8())
                guard target < lowest else { throw .invalid }
                end = end ?? index
                (index, lowest) = (target, target)
                continue
            }
            guard length < 64 else { throw .invalid }
            if length == 0 { break }
            byteCount += length + 1
            guard byteCount < 255 else { throw .overLimit }
            labels.append(try readText(length))
        }
        if let end { index = end }
        return DNSName(labels: labels)
    }

    /// Reads one DNS resource record. Returns nil if it has an unsupported type, or a class other
    /// than IN.
    mutating func readRecord() throws(WireError) -> DNSMessage.Record? {
        let name = try readName()
        let kind = DNSMessage.Kind(rawValue: try readUInt16())
        let category = try readUInt16()
        let seconds = UInt32(try readWord(4))
        let byteCount = Int(try readUInt16())
        let end = index + byteCount
        guard end <= bytes.count else { throw .truncated }
        defer { index = end }
        guard category & 0x7FFF == 1, let content = try readContent(kind, upTo: end) else {
            return nil
        }
        guard index <= end else { throw .invalid }
        return DNSMessage.Record(
            name, isUnique: category & 0x8000 != 0, seconds: seconds, content)
    }

    private mutating func readContent(
        _ kind: DNSMessage.Kind?, upTo end: Int
    ) throws(WireError) -> DNSMessage.Content? {
        switch kind {
        case .pointer: return .pointer(try readName())
        case .service:
            // Skip priority and weight: they choose among several hosts, and a node has only one.
            _ = try readWord(4)
            let port = try readUInt16()
            return .service(port: port, host: try readName())
        case .text:
            var texts: [String] = []
            while index < end { texts.append(try readText(Int(try readUInt8()))) }
            return .text(texts)
        case .address4:
            guard end - index == 4 else { throw .invalid }
            let word = try readWord(4)
            return .address(PeerAddress(high: 0, low: 0x0000_FFFF_0000_0000 | word, port: 0))
        case .address6:
            guard end - index == 16 else { throw .invalid }
            let high = try readWord(8)
            return .address(PeerAddress(high: high, low: try readWord(8), port: 0))
        case .any, nil: return nil
        }
    }
}

// MARK: writing

extension DNSMessage {
    public var encoded: [UInt8] {
        var writer = DNSWriter()
        // A responder is authoritative for its own names (RFC 6762 section 18.4).
        for field in [
            id, isAnswer ? 0x8400 : 0, UInt16(questions.count), UInt16(answers.count), 0,
            UInt16(additions.count),
        ] { writer.write(field) }
        for question in questions {
            writer.write(question.name)
            writer.write((question.kind ?? .any).rawValue)
            writer.write(1)
        }
        for record in answers + additions { writer.write(record) }
        return writer.bytes
    }
}

/// Writes the big-endian fields of a DNS message, and compresses names by pointing to earlier
/// suffixes.
private struct DNSWriter {
    private(set) var bytes: [UInt8] = []
    private var places: [[String]: Int] = [:]

    mutating func write(_ value: UInt16) {
        bytes += [UInt8(value >> 8), UInt8(truncatingIfNeeded: value)]
    }

    private mutating func write(_ text: String) {
        // Labels may have 63 bytes and TXT strings 255. Ours are far shorter.
        let text = text.utf8.prefix(63)
        bytes.append(UInt8(text.count))
        bytes += text
    }

    mutating func write(_ name: DNSName) {
        var rest = name.labels[...]
        while let label = rest.first {
            if let place = places[Array(rest)] { return write(0xC000 | UInt16(place)) }
            if bytes.count < 0x4000 { places[Array(rest)] = bytes.count }
            write(label)
            rest = rest.dropFirst()
        }
        bytes.append(0)
    }

    mutating func write(_ record: DNSMessage.Record) {
        write(record.name)
        write(record.content.kind.rawValue)
        write(record.isUnique ? 0x8001 : 1)
        write(UInt16(record.seconds >> 16))
        write(UInt16(truncatingIfNeeded: record.seconds))
        let start = bytes.count
        write(0)
        switch record.content {
        case .pointer(let name): write(name)
        case .service(let port, let host):
            for field in [0, 0, port] { write(field) }
            write(host)
        case .text(let texts): for text in texts { write(text) }
        case .address(let address):
            let words = address.isIPv4 ? [address.low << 32] : [address.high, address.low]
            let count = address.isIPv4 ? 4 : 8
            for word in words {
                for index in 0..<count {
                    bytes.append(UInt8(truncatingIfNeeded: word >> UInt64(56 - 8 * index)))
                }
            }
        }
        let length = bytes.count - start - 2
        bytes[start] = UInt8(length >> 8)
        bytes[start + 1] = UInt8(truncatingIfNeeded: length)
    }
}
