/// A priority queue of simulation events, ordered by time and then by insertion order.
///
/// The heap moves only small entries, while the events stay in their slots.
public struct EventQueue<Event> {
    /// A heap entry of the simulation's event queue: an event's time and insertion number, and the
    /// array index at which the event is stored.
    @usableFromInline
    struct Entry: Comparable {
        @usableFromInline var instant: Instant
        @usableFromInline var sequence: UInt64
        @usableFromInline var slot: Int

        @inlinable
        init(instant: Instant, sequence: UInt64, slot: Int) {
            (self.instant, self.sequence, self.slot) = (instant, sequence, slot)
        }

        @inlinable
        static func < (left: Entry, right: Entry) -> Bool {
            left.instant != right.instant
                ? left.instant < right.instant : left.sequence < right.sequence
        }
    }

    @usableFromInline var entries = Heap<Entry>()
    @usableFromInline var events: [Event?] = []
    @usableFromInline var vacantSlots: [Int] = []
    @usableFromInline var sequence: UInt64 = 0

    @inlinable public init() {}

    @inlinable public var count: Int { entries.count }

    /// Schedules a simulation event for the given virtual time. O(log n).
    @inlinable
    public mutating func add(_ event: Event, at instant: Instant) {
        var slot = events.count
        if let vacant = vacantSlots.popLast() {
            slot = vacant
            events[slot] = event
        } else {
            events.append(event)
        }
        entries.insert(Entry(instant: instant, sequence: sequence, slot: slot))
        sequence += 1
    }

    /// Removes and returns the earliest simulation event that is due by `limit`. O(log n).
    @inlinable
    public mutating func next(before limit: Instant) -> (Instant, Event)? {
        guard let first = entries.first, first.instant <= limit else { return nil }
        _ = entries.popFirst()
        guard let event = events[first.slot].take() else {
            preconditionFailure("an entry of the heap has its event")
        }
        vacantSlots.append(first.slot)
        return (first.instant, event)
    }
}
