public import Primitives

/// Who has owned each of a fleet's machines on each day, and so gets that day's pay.
public struct Ownership: Hashable, Sendable {
    /// One owner's time with a machine, which lasts until the next one begins.
    public struct Period: Hashable, Sendable {
        public var from: CalendarDay
        /// Nil while the machine stands for itself.
        public var owner: String?
    }

    /// The padding makes a release that knows no dates reject the file instead of misreading it.
    private static let header = Array("bored owners 2".utf8) + [UInt8](repeating: 0xFF, count: 34)

    /// Each member's periods in order, beginning with the first day of the calendar.
    private var periods: [NodeID: [Period]] = [:]

    public init() {}

    /// The names of all present and former owners.
    public var names: Set<String> { Set(periods.values.joined().compactMap(\.owner)) }

    /// A member's periods in order, or none if it never had an owner.
    public subscript(member: NodeID) -> [Period] { periods[member] ?? [] }

    public func owner(of member: NodeID, on day: CalendarDay = .last) -> String? {
        self[member].last { $0.from <= day }?.owner
    }

    /// Gives a machine's new ID the owners of its old one, unless it has its own.
    public mutating func link(_ id: NodeID, to member: NodeID) {
        if periods[id] == nil { periods[id] = periods[member] }
    }

    /// Sets the owner of the machine with these IDs, and returns the day from which that applies.
    ///
    /// - Parameter since: The owner's first day, from which on it replaces all others. By default
    ///   that is today, but a machine's first owner has always owned it.
    @discardableResult
    public mutating func assign(
        _ ids: Set<NodeID>, to owner: String?, on today: CalendarDay, since: CalendarDay? = nil
    ) -> CalendarDay {
        let known = ids.sorted().compactMap { periods[$0] }.first
        let start = since ?? (known == nil ? .first : today)
        for id in ids {
            var all = periods[id] ?? known ?? []
            // A date for the present owner corrects that owner's first day, also to a later one.
            if since != nil, all.last?.owner == owner { _ = all.popLast() }
            all = (all.isEmpty ? [Period(from: .first)] : all).filter { $0.from < start }
            if all.isEmpty || all.last?.owner != owner {
                all.append(Period(from: start, owner: owner))
            }
            periods[id] = all.contains { $0.owner != nil } ? all : nil
        }
        return start
    }

    /// Decodes the file `fleet/owners`. Without a header, it has no dates.
    public init(decoding bytes: [UInt8]) throws(WireError) {
        let hasDates = bytes.starts(with: Self.header)
        var reader = ByteReader(bytes.dropFirst(hasDates ? Self.header.count : 0))
        while !reader.isAtEnd {
            let member = try reader.read32(NodeID.self)
            let name = try reader.readString(limit: reader.remaining)
            let day = hasDates ? try reader.readDay() : .first
            guard self[member].last.map({ $0.from < day }) ?? (day == .first) else {
                throw .invalid
            }
            periods[member, default: []].append(Period(from: day, owner: name.isEmpty ? nil : name))
        }
    }

    public var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(Self.header)
        for member in periods.keys.sorted() {
            for period in self[member] {
                writer.write(member)
                writer.writeString(period.owner ?? "")
                writer.write(period.from)
            }
        }
        return writer.bytes
    }
}
