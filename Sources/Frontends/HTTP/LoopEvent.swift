import CEvent
import Primitives

/// A libevent timer or read event. It is canceled when this object is released, which may happen
/// inside its own callback.
@safe final class LoopEvent {
    /// The pointer to libevent's `event` object. Nil only during initialization.
    private var handle: OpaquePointer?
    private let happened: () -> Void

    /// Creates an event that fires whenever `descriptor` is readable. Without a descriptor, it is a
    /// timer controlled by `start`.
    init(
        _ base: OpaquePointer, reading descriptor: CInt = -1, _ happened: @escaping () -> Void
    ) {
        self.happened = happened
        let kind = descriptor < 0 ? 0 : CShort(EV_READ | EV_PERSIST)
        // The event is freed with this object, so the callback can't outlive it.
        unsafe handle = event_new(
            base, descriptor, kind,
            { _, _, owner in
                guard let owner = unsafe owner else { return }
                let event = unsafe Unmanaged<LoopEvent>.fromOpaque(owner).takeUnretainedValue()
                withExtendedLifetime(event) { event.happened() }
            }, Unmanaged.passUnretained(self).toOpaque())
        guard unsafe handle != nil else { fatalError("no memory for an event") }
        if descriptor >= 0 { _ = unsafe event_add(handle, nil) }
    }

    deinit { unsafe event_free(handle) }

    /// Schedules the event to fire once after `interval`, replacing any earlier schedule.
    func start(after interval: Interval) {
        var time = timeval(interval)
        // libevent copies the structure.
        _ = unsafe event_add(handle, &time)
    }

    func stop() { _ = unsafe event_del(handle) }

    /// Triggers this libevent event manually, so that its callback runs after the event loop's
    /// current callbacks finish.
    func activate() { unsafe event_active(handle, 0, 0) }
}

extension timeval {
    init(_ interval: Interval) {
        // Clamp the interval to several years.
        let microseconds = Int(min(interval.microseconds, 1 << 48))
        self.init(tv_sec: microseconds / 1_000_000, tv_usec: microseconds % 1_000_000)
    }
}
