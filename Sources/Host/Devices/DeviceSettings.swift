import Primitives

/// The paces of work on a device.
enum DeviceSettings {
    /// One command takes about so long at most, so that the owner's screen never stutters.
    static let commandSeconds = 0.004
    /// What a small kernel and a copy are taken to cost, and the bytes of weights in one copy.
    static let launchSeconds = 0.000_01
    static let busBytesPerSecond = 4e9
    static let copyByteCount = 4 << 20
    /// Positions that the copy of a cache has room for at first.
    static let firstPositionCount = 256
    /// Floats for the scores of attention, and for keys and values on their way to a copy.
    static let attentionScratchCount = 1 << 21
    /// How often a card's sensors are read.
    static let sensorInterval = Interval.milliseconds(200)
    /// A card's load is a mean over a second at most, and is read a moment later. So after this
    /// time without work it has nothing of the device's own; one that is busy pauses so often.
    static let quietTime = Interval.milliseconds(1_300)
    static let quietInterval = Interval.seconds(20)
    /// Memory that the owner has needed is left alone for so long.
    static let yieldTime = Interval.minutes(1)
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
