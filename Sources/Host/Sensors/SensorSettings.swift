import Primitives

/// How often sensors are read.
enum SensorSettings {
    /// How often power, temperature, the network connection and terminals are read.
    static let slowSensorInterval = Interval.seconds(2)
    /// Readings of energy counters further apart say nothing: the machine slept, or a counter went
    /// round more than once. The time between them isn't counted.
    static let energyReadingGap = Interval.seconds(30)
    /// How often energy counters are read.
    static let energyReadingInterval = Interval.seconds(1)
}
