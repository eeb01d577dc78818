import Primitives

/// Timing and sizing constants for running layers on a GPU.
enum DeviceSettings {
    /// The approximate upper limit on the duration of a batch of GPU commands, so that the owner's
    /// display never stutters.
    static let commandSeconds = 0.004
    /// The same for a device that is not a GPU and so draws no display. Its batches only have to
    /// end long before it counts as hung.
    static let headlessCommandSeconds = 0.5
    /// Constants for scheduling GPU commands: the assumed time of a small kernel, the assumed bus
    /// bandwidth, and the size of one weight upload.
    static let launchSeconds = 0.000_01
    static let busBytesPerSecond = 4e9
    static let copyByteCount = 4 << 20
    /// The initial capacity, in token positions, of the GPU's copy of a KV cache.
    static let firstPositionCount = 256
    /// The size in floats of the GPU's scratch space for attention scores and for uploading keys
    /// and values.
    static let attentionScratchCount = 1 << 21
    /// The number of work-items per work-group in the GPU kernels that share each output among
    /// four work-items: the single-token matmuls and attention.
    static let slicedItemCount = 128
    /// The largest number of query heads in one launch of the GPU's attention kernels. GPUs limit
    /// the second dimension of a launch to 16 bits.
    static let attentionHeadCount = 1 << 15
    /// How often a GPU's sensors are read.
    static let sensorInterval = Interval.milliseconds(200)
    /// The timing for measuring other programs' GPU load. A GPU reports its load averaged over up
    /// to a second, and slightly late, so after `quietTime` without work the load includes none of
    /// the node's own. A busy node stops using the GPU every `quietInterval` to take such a
    /// reading.
    static let quietTime = Interval.milliseconds(1_300)
    static let quietInterval = Interval.seconds(20)
    /// How long work that has no room in main memory waits for such a reading.
    static let quietPatience = Interval.seconds(2)
    /// How long to wait before reclaiming GPU memory that was released for the owner.
    static let yieldTime = Interval.minutes(1)
    /// How long a GPU's driver may fail to reply before it counts as hung: while it lists its
    /// devices, during kernel compilation and self-tests, and during normal work.
    static let listingPatience = Interval.seconds(15)
    static let buildPatience = Interval.seconds(30)
    static let workPatience = Interval.seconds(5)
    /// The time limit for a GPU's whole startup, including its self-test.
    static let startTime = Interval.seconds(120)
    /// How often a thread that waits for the GPU checks whether the machine's owner is back. If so,
    /// the process driving a GPU that is still busy is killed.
    static let lookMilliseconds: Int32 = 50
    /// The range of the delay before a failed GPU's process is restarted. The delay doubles with
    /// each failure.
    static let restartPauses = Interval.seconds(1)...Interval.minutes(10)
    /// How long a failed GPU's memory still counts as capacity, so that a restart moves no layers.
    static let outageTime = Interval.seconds(30)
    /// The maximum number of OpenCL devices to enumerate.
    static let deviceCount = 16
    /// The number of tokens in the matmul with which the GPU's self-test measures prompt processing
    /// speed.
    static let promptRowCount = 32
    /// The number of tokens in the prompt with which whole layers are timed.
    static let trialRowCount = 96
}
