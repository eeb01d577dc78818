internal import Identity
internal import Primitives
internal import Wire

/// A DHT request for the nodes at certain log-distances from the recipient. The lookup target stays
/// hidden, so that the recipient cannot fabricate nodes right next to it.
struct FindNodes: Hashable, Sendable {
    var request: UInt32
    /// The log-distances (Kademlia buckets) whose nodes a DHT request asks for: one to three
    /// distinct values in 1...256, in order of preference.
    var distances: [Int]

    init(request: UInt32, distances: [Int]) {
        self.request = request
        self.distances = distances
    }

    init(from reader: inout ByteReader) throws(WireError) {
        request = try reader.readUInt32()
        let count = try reader.readCount(limit: Limits.findDistanceCount)
        guard count > 0 else { throw .invalid }
        distances = []
        for _ in 0..<count {
            let distance = Int(try reader.readUInt16())
            guard (1...256).contains(distance), !distances.contains(distance) else {
                throw .invalid
            }
            distances.append(distance)
        }
    }

    var encoded: [UInt8] {
        var writer = ByteWriter(reserving: 12)
        writer.write(MessageKind.findNodes.rawValue)
        writer.write(request)
        writer.writeVarint(distances.count)
        for distance in distances { writer.write(UInt16(distance)) }
        return writer.bytes
    }
}

/// The DHT reply to `FindNodes`: the records of the nodes at the requested log-distances.
struct Nodes: Hashable, Sendable {
    var request: UInt32
    var records: [NodeRecord]

    init(request: UInt32, records: [NodeRecord]) {
        self.request = request
        self.records = records
    }

    init(from reader: inout ByteReader) throws(WireError) {
        request = try reader.readUInt32()
        records = try readRecords(&reader)
    }

    var encoded: [UInt8] {
        var writer = ByteWriter(reserving: 16 + records.count * Limits.recordByteCount)
        writer.write(MessageKind.nodes.rawValue)
        writer.write(request)
        write(records, into: &writer)
        return writer.bytes
    }
}

/// A DHT request to store the sender's provider record under a topic (key).
struct PutAd: Hashable, Sendable {
    var request: UInt32
    var topic: NodeID
    var ad: Ad

    init(request: UInt32, topic: NodeID, ad: Ad) {
        self.request = request
        self.topic = topic
        self.ad = ad
    }

    init(from reader: inout ByteReader) throws(WireError) {
        request = try reader.readUInt32()
        topic = try reader.read32(NodeID.self)
        ad = try Ad(decoding: try reader.readBlob(limit: Limits.adByteCount))
    }

    var encoded: [UInt8] {
        var writer = ByteWriter(reserving: 48 + ad.encoded.count)
        writer.write(MessageKind.putAd.rawValue)
        writer.write(request)
        writer.write(topic)
        writer.writeBlob(ad.encoded)
        return writer.bytes
    }
}

/// The outcome of a request to store a provider record at a DHT node.
enum AdVerdict: UInt8, Sendable {
    case stored = 0
    /// The DHT node did not store the provider record, because it has reached its overall limit or
    /// its limit per topic, publisher or network.
    case full = 1
    /// The DHT node rejected the provider record as forged, expired, not the sender's, or older
    /// than the stored one.
    case refused = 2
}

/// The DHT reply to `PutAd`, which says whether the provider record was stored.
struct AdStored: Hashable, Sendable {
    var request: UInt32
    var verdict: AdVerdict

    init(request: UInt32, verdict: AdVerdict) {
        self.request = request
        self.verdict = verdict
    }

    init(from reader: inout ByteReader) throws(WireError) {
        request = try reader.readUInt32()
        guard let verdict = AdVerdict(rawValue: try reader.readUInt8()) else { throw .invalid }
        self.verdict = verdict
    }

    var encoded: [UInt8] {
        var writer = ByteWriter(reserving: 6)
        writer.write(MessageKind.adStored.rawValue)
        writer.write(request)
        writer.write(verdict.rawValue)
        return writer.bytes
    }
}

/// A DHT request for the provider records stored under a topic (key), and for nodes closer to that
/// topic.
struct FindAds: Hashable, Sendable {
    var request: UInt32
    var topic: NodeID

    init(request: UInt32, topic: NodeID) {
        self.request = request
        self.topic = topic
    }

    init(from reader: inout ByteReader) throws(WireError) {
        request = try reader.readUInt32()
        topic = try reader.read32(NodeID.self)
    }

    var encoded: [UInt8] {
        var writer = ByteWriter(reserving: 40)
        writer.write(MessageKind.findAds.rawValue)
        writer.write(request)
        writer.write(topic)
        return writer.bytes
    }
}

/// A provider record and its remaining lifetime on the node that stores it.
struct AgedAd: Hashable, Sendable {
    var remainingSeconds: UInt32
    var ad: Ad
}

/// The DHT reply to `FindAds`: a topic's provider records, and the closest known nodes to the
/// topic.
struct Ads: Hashable, Sendable {
    var request: UInt32
    var ads: [AgedAd]
    var records: [NodeRecord]

    init(request: UInt32, ads: [AgedAd], records: [NodeRecord]) {
        self.request = request
        self.ads = ads
        self.records = records
    }

    init(from reader: inout ByteReader) throws(WireError) {
        request = try reader.readUInt32()
        ads = []
        for _ in 0..<(try reader.readCount(limit: Limits.findAdCount)) {
            let remainingSeconds = try reader.readUInt32()
            let ad = try Ad(decoding: try reader.readBlob(limit: Limits.adByteCount))
            ads.append(AgedAd(remainingSeconds: remainingSeconds, ad: ad))
        }
        records = try readRecords(&reader)
    }

    var encoded: [UInt8] {
        var writer = ByteWriter(reserving: 64 + ads.count * Limits.adByteCount)
        writer.write(MessageKind.ads.rawValue)
        writer.write(request)
        writer.writeVarint(ads.count)
        for aged in ads {
            writer.write(aged.remainingSeconds)
            writer.writeBlob(aged.ad.encoded)
        }
        write(records, into: &writer)
        return writer.bytes
    }
}

private func readRecords(_ reader: inout ByteReader) throws(WireError) -> [NodeRecord] {
    var records: [NodeRecord] = []
    for _ in 0..<(try reader.readCount(limit: Limits.findRecordCount)) {
        records.append(try reader.readRecord())
    }
    return records
}

private func write(_ records: [NodeRecord], into writer: inout ByteWriter) {
    writer.writeVarint(records.count)
    for record in records { writer.write(record) }
}
