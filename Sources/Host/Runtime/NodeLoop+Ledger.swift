import Accounting
import Identity
import MeshNode
import Networking
import Platform
import Primitives
import Sensors
import Sessions
import Store
import Wire

/// The part of a node's event loop that passes work and vouchers on to the ledger's writer.
struct LedgerFeed {
    let writer: any LedgerWriting
    /// The source of a node's energy readings. Nil for a client, whose ledger gets only vouchers.
    let board: CounterBoard?
    var schedule = BookingSchedule(at: SystemClock.now())

    /// Prepares the ledger of a node, or of a client in a fleet. Any other client has none.
    init?(_ settings: NodeLoopSettings, board: CounterBoard) {
        let (admission, isNode) = (settings.node.sessions.door, settings.presence != nil)
        guard isNode || admission != nil, let writer = settings.openLedger(settings) else {
            return nil
        }
        self.writer = writer
        self.board = isNode ? board : nil
        board.watch(writer)
    }

    /// Commits what waits for the ledger. The disk thread calls this when it has no other job.
    func write() -> ComputeRound { writer.write(at: SystemClock.now(), on: .today) }
}

/// Writes a node's work, usage and vouchers to its ledger.
extension NodeLoop {
    /// When a node's event loop has to wake up to write its ledger.
    var ledgerDeadline: Instant {
        ledger?.schedule.nextDeadline(hasBookings: node.hasBookings) ?? .never
    }

    /// Counts a node's time at work, and has the disk thread write the ledger if that is due.
    mutating func updateLedger(at now: Instant) {
        noteUsage(at: now)
        guard ledger?.schedule.isDue(hasBookings: node.hasBookings, at: now) == true else { return }
        queueBookings(at: now)
        disk.wake()
    }

    /// Writes everything to the ledger and waits for that, because the process may exit next.
    mutating func flushLedger() {
        let now = SystemClock.now()
        noteUsage(at: now)
        queueBookings(at: now)
        ledger?.writer.flush(at: now, on: .today)
    }

    private mutating func noteUsage(at now: Instant) {
        guard let energy = ledger?.board?.energyUse else { return }
        var usage = Usage()
        usage.trafficByteCount = socket.trafficByteCount
        usage.measuredMillijoules = energy.measuredMillijoules
        usage.unmeasuredMilliseconds = energy.unmeasuredTime.milliseconds
        let isWorking = node.stageCount > 0
        ledger?.schedule.note(usage, isWorking: isWorking, at: now)
    }

    mutating func queueBookings(at now: Instant) {
        guard let usage = ledger?.schedule.take(at: now) else { return }
        let bookings = node.takeBookings()
        // A client runs layers only for its own requests.
        let work = ledger?.board == nil ? WorkTally() : bookings.work
        ledger?.writer.add(
            DailySums(work: work, usage: usage), vouchers: bookings.vouchers, on: .today)
    }
}

extension CalendarDay {
    fileprivate static var today: CalendarDay {
        CalendarDay(unixSeconds: WallTime.now().seconds)
    }
}

extension PresenceReport {
    static let ledgerSignal = "accounting stopped"

    /// Why a running node can't write its ledger, or nil if it can.
    public var ledgerProblem: String? { signals.first { $0.name == Self.ledgerSignal }?.value }

    /// Adds to the `bored presence` report why the node can't write its ledger, if it can't.
    mutating func add(ledgerProblem problem: DataError?) {
        guard let problem else { return }
        signals.append(
            SignalReading(name: Self.ledgerSignal, value: problem.description, source: "ledger"))
    }
}
