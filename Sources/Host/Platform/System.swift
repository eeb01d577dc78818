import CLinux
import Glibc
public import Primitives

/// The error of a failed system call.
///
/// Codes that only a bug in this program can cause (EBADF, EFAULT) trap instead.
public struct SystemError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The errno value that the failed system call reported.
    public let code: CInt
    /// The failed system call and what it acted on, such as `open /data/key`.
    public let call: String

    public init(code: CInt, call: String) {
        if code == EBADF || code == EFAULT {
            fatalError("\(call): internal error (errno \(code))")
        }
        self.code = code
        self.call = call
    }

    /// Creates the error for a system call that has just failed, from the calling thread's errno.
    package static func last(_ call: String) -> SystemError { SystemError(code: errno, call: call) }

    /// The C library's description of the failed system call's errno (strerror).
    public var reason: String {
        // strerror_r writes at most the size it is given, with its terminator.
        var text = [CChar](repeating: 0, count: 256)
        guard unsafe strerror_r(code, &text, text.count) == 0 else { return "errno \(code)" }
        return String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    public var description: String { "\(call): \(reason)" }

    /// Whether the system call failed because the disk is full or the user's quota is exhausted.
    package var isOfFullDisk: Bool { code == ENOSPC || code == EDQUOT }
}

/// Returns the result of one of the C system call shims, or throws if that result is a negated
/// errno.
package func checked(_ status: CInt, _ call: @autoclosure () -> String) throws(SystemError) -> CInt
{
    guard status >= 0 else { throw SystemError(code: -status, call: call()) }
    return status
}

/// An owned file descriptor, closed with this value.
package struct Descriptor: ~Copyable, Sendable {
    package let number: CInt

    /// Takes ownership of a descriptor returned by a call, or throws if it is a negated errno.
    package init(_ status: CInt, _ call: @autoclosure () -> String) throws(SystemError) {
        number = try checked(status, call())
    }

    deinit { close(number) }
}

/// The machine's clocks. Nothing else in the program reads the time.
public enum SystemClock {
    /// The monotonic clock, which keeps running while the machine is suspended.
    public static func now() -> Instant {
        Instant(nanoseconds: bored_monotonic_nanoseconds())
    }

    /// Seconds since 1970 by the wall clock.
    public static func wallSeconds() -> UInt64 { UInt64(max(0, bored_wall_seconds())) }
}

/// The system's entropy source, from which all randomness in the program derives.
public enum SystemEntropy {
    /// Returns `count` bytes from getrandom(2), which cannot fail once the machine has booted.
    public static func bytes(_ count: Int) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        // The array's size is passed with it.
        let status = unsafe bored_entropy(&bytes, CInt(count))
        guard status == CInt(count) else { fatalError("getrandom: errno \(-status)") }
        return bytes
    }

    public static func seed() -> UInt64 {
        bytes(8).reduce(0) { $0 << 8 | UInt64($1) }
    }
}

/// A wall-clock time with its day and minute in the local time zone.
public struct WallTime: Hashable, Sendable {
    /// The wall-clock time in seconds since 1970, UTC.
    public var seconds: UInt64
    /// The date in the local time zone, as days since 1970.
    public var day: Int
    public var minuteOfDay: Int

    public init(seconds: UInt64, day: Int, minuteOfDay: Int) {
        self.seconds = seconds
        self.day = day
        self.minuteOfDay = minuteOfDay
    }

    public static func now() -> WallTime {
        var seconds = time(nil)
        var parts = unsafe tm()
        // Both structures are local variables.
        unsafe localtime_r(&seconds, &parts)
        let local = unsafe seconds + parts.tm_gmtoff
        return WallTime(
            seconds: UInt64(max(0, seconds)), day: local / 86_400,
            minuteOfDay: unsafe min(1_439, Int(parts.tm_hour * 60 + parts.tm_min)))
    }
}

/// Reads an environment variable. Strips the trailing carriage return left by env files saved on
/// Windows, which is never part of a valid value.
package func environmentValue(_ name: String) -> String? {
    // The string is copied before the environment can change.
    let value = unsafe getenv(name).map { unsafe String(cString: $0) }
    return value.map { $0.hasSuffix("\r") ? String($0.dropLast()) : $0 }
}
