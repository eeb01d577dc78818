import Primitives

/// Polling intervals for the sensors behind idle detection and energy measurement.
enum SensorSettings {
    /// How often idle detection reads the power supply, the temperature, whether the connection is
    /// metered, and terminal activity.
    static let slowSensorInterval = Interval.seconds(2)
    /// How long the report of a virtual machine's host counts, unless it is renewed.
    static let hostReportLifetime = Interval.seconds(30)
    /// The longest usable gap between two energy readings. After a longer one the machine may have
    /// slept, or a counter may have wrapped more than once, so the interval is not counted.
    static let energyReadingGap = Interval.seconds(30)
    /// How often the CPU's energy counters (RAPL) are read.
    static let energyReadingInterval = Interval.seconds(1)
}
