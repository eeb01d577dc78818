import Primitives

/// The paces of work on a device.
enum DeviceSettings {
    /// One command takes about so long at most, so that the owner's screen never stutters.
    static let commandSeconds = 0.004
    /// A device that says nothing for so long hangs: while it compiles or is tried, and at work.
    static let startPatience = Interval.seconds(120)
    static let workPatience = Interval.seconds(5)
    /// How often a wait looks whether the owner is back; a device that is still busy then is ended.
    static let lookMilliseconds: Int32 = 50
    /// The pause before a device is started again, doubled each time.
    static let restartPauses = Interval.seconds(1)...Interval.minutes(10)
    /// Devices that are looked at.
    static let deviceCount = 16
    /// Rows of the product that stands for a prompt's.
    static let promptRowCount = 32
}
