import CEvent
import Primitives

/// A time, or news of a descriptor, that libevent's loop waits for. It ends with this object, which
/// may happen while it is told.
@safe final class LoopEvent {
    /// Nil only until the library knows this object.
    private var handle: OpaquePointer?
    private let happened: () -> Void

    /// Something to read at `descriptor`, again and again; without one, only times that `start`
    /// gets.
    init(
        _ base: OpaquePointer, reading descriptor: CInt = -1, _ happened: @escaping () -> Void
    ) {
        self.happened = happened
        let kind = descriptor < 0 ? 0 : CShort(EV_READ | EV_PERSIST)
        // The event is freed with this object, and tells nothing afterwards.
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

    /// Happens once, after this time. Starting it again moves it.
    func start(after interval: Interval) {
        var time = timeval(interval)
        // The structure is copied.
        _ = unsafe event_add(handle, &time)
    }

    func stop() { _ = unsafe event_del(handle) }

    /// Happens as soon as the loop has told what it tells now.
    func activate() { unsafe event_active(handle, 0, 0) }
}

extension timeval {
    init(_ interval: Interval) {
        // No wait is longer than some years.
        let microseconds = Int(min(interval.microseconds, 1 << 48))
        self.init(tv_sec: microseconds / 1_000_000, tv_usec: microseconds % 1_000_000)
    }
}
