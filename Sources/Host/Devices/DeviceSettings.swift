import Primitives

/// Timing and sizing constants for work on a device.
enum DeviceSettings {
    /// The approximate upper limit on a command's duration, so that the owner's display never
    /// stutters.
    static let commandSeconds = 0.004
    /// The assumed cost of a small kernel, the assumed bus bandwidth, and the size of one weight
    /// upload.
    static let launchSeconds = 0.000_01
    static let busBytesPerSecond = 4e9
    static let copyByteCount = 4 << 20
    /// The initial capacity of a KV cache's mirror, in positions.
    static let firstPositionCount = 256
    /// The size in floats of the scratch space for attention scores and for uploading keys and
    /// values.
    static let attentionScratchCount = 1 << 21
    /// How often a GPU's sensors are read.
    static let sensorInterval = Interval.milliseconds(200)
    /// A GPU reports its load averaged over up to a second, and slightly late. After `quietTime`
    /// without work, the load therefore includes none of the node's own. A busy device pauses every
    /// `quietInterval` to take such a reading.
    static let quietTime = Interval.milliseconds(1_300)
    static let quietInterval = Interval.seconds(20)
    /// How long to wait before reclaiming GPU memory that was released for the owner.
    static let yieldTime = Interval.minutes(1)
    /// How long a silent device is given before it counts as hung: during compilation and the
    /// self-test, and during normal work.
    static let startPatience = Interval.seconds(120)
    static let workPatience = Interval.seconds(5)
    /// How often a wait checks whether the owner is back. A device that is still busy then is
    /// killed.
    static let lookMilliseconds: Int32 = 50
    /// The range of the delay before a failed device is restarted, which doubles each time.
    static let restartPauses = Interval.seconds(1)...Interval.minutes(10)
    /// The maximum number of devices to enumerate.
    static let deviceCount = 16
    /// The number of tokens in the matmul that represents prompt processing.
    static let promptRowCount = 32
}
