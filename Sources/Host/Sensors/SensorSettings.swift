import Primitives

/// Polling intervals for the sensors.
enum SensorSettings {
    /// How often power, temperature, the network connection and terminals are read.
    static let slowSensorInterval = Interval.seconds(2)
    /// The longest usable gap between two energy readings. After a longer one the machine may have
    /// slept, or a counter may have wrapped more than once, so the interval is not counted.
    static let energyReadingGap = Interval.seconds(30)
    /// How often energy counters are read.
    static let energyReadingInterval = Interval.seconds(1)
}
