import Glibc

/// Formats and parses UTC calendar dates, such as 2027-01-31.
enum Day {
    static func text(_ seconds: UInt64) -> String {
        var (time, parts) = unsafe (time_t(clamping: seconds), tm())
        // Both pointers refer to local variables.
        unsafe gmtime_r(&time, &parts)
        let numbers = unsafe [Int(parts.tm_year) + 1900, Int(parts.tm_mon) + 1, Int(parts.tm_mday)]
        return numbers.map { $0 < 10 ? "0\($0)" : "\($0)" }.joined(separator: "-")
    }

    /// The Unix time at which a date starts, or nil if the date is invalid.
    static func seconds(_ text: Substring) -> UInt64? {
        let numbers = text.split { "-/.".contains($0) }.map { Int16($0).map(Int32.init) ?? 0 }
        guard numbers.count == 3 else { return nil }
        var parts = unsafe tm()
        unsafe (parts.tm_year, parts.tm_mon, parts.tm_mday) = (
            numbers[0] - 1900, numbers[1] - 1, numbers[2]
        )
        // The struct is local. `timegm` normalizes February 30 to a day in March.
        let seconds = unsafe timegm(&parts)
        let isDay = unsafe parts.tm_mon == numbers[1] - 1 && parts.tm_mday == numbers[2]
        return isDay ? UInt64(exactly: seconds) : nil
    }
}
