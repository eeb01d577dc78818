import Platform
public import Primitives

/// A source of GPU readings, through which idle detection sees the owner's use of the GPU.
public protocol GPUSensor: Sendable {
    /// The GPU's current load, temperature and memory, with the load covering only other programs;
    /// nil if no GPU reports anything. Never blocks.
    func read(at now: Instant) -> GPUReading?
}

/// A combined reading of this machine's GPUs: the highest load and temperature of any, and the
/// memory of the largest. An integrated GPU's memory counts only if there is no discrete GPU.
public struct GPUReading: Hashable, Sendable {
    public var source: String
    public var loadPercent: Int?
    /// The load on the GPU's video decoder, as a percentage.
    public var videoPercent: Int?
    public var celsius: Int?
    /// The total GPU memory; 0 if unknown.
    public var byteCount = 0
    public var freeByteCount = 0
    /// Whether a reading's memory figures are those of a GPU that uses main memory.
    public var isIntegrated = false

    public init(source: String) { self.source = source }

    /// Reads the GPUs' load, temperature and memory from `/sys/class/drm`. AMD GPUs report every
    /// field, others at most their temperature.
    public init?(root: String) {
        let folder = root + "/sys/class/drm"
        self.init(source: folder)
        // Skip connectors such as card0-DP-1.
        for name in Files.list(folder) where name.hasPrefix("card") && !name.contains("-") {
            let device = "\(folder)/\(name)/device"
            // Reading a sensor would wake a laptop's suspended GPU.
            guard Files.text(device + "/power/runtime_status") != "suspended" else { continue }
            func number(_ file: String, upTo most: Int = .max) -> Int? {
                Files.text("\(device)/\(file)").flatMap { Int($0) }.flatMap {
                    (0...most).contains($0) ? $0 : nil
                }
            }
            var card = GPUReading(source: folder)
            card.loadPercent = number("gpu_busy_percent", upTo: 100)
            card.videoPercent = number("vcn_busy_percent", upTo: 100)
            card.celsius = Files.list(device + "/hwmon").compactMap {
                number("hwmon/\($0)/temp1_input", upTo: 150_000).map { $0 / 1_000 }
            }.max()
            // Only AMD's integrated GPUs have a northbridge voltage. Their VRAM is a small reserve,
            // beyond which they allocate from main memory (GTT).
            card.isIntegrated = Files.list(device + "/hwmon").contains {
                Files.text("\(device)/hwmon/\($0)/in1_label") == "vddnb"
            }
            for pool in card.isIntegrated ? ["vram", "gtt"] : ["vram"] {
                guard let all = number("mem_info_\(pool)_total", upTo: .max / 2),
                    let used = number("mem_info_\(pool)_used")
                else { continue }
                card.byteCount += all
                card.freeByteCount += max(0, all - used)
            }
            self = merging(card)
        }
        if self == GPUReading(source: folder) { return nil }
    }

    public func merging(_ other: GPUReading) -> GPUReading {
        func rank(_ reading: GPUReading) -> (Int, Int) {
            (reading.isIntegrated ? 0 : reading.byteCount, reading.byteCount)
        }
        var both = rank(other) > rank(self) ? other : self
        both.loadPercent = greater(loadPercent, other.loadPercent)
        both.videoPercent = greater(videoPercent, other.videoPercent)
        both.celsius = greater(celsius, other.celsius)
        return both
    }

    /// The owner's GPU use as a percentage. Video playback needs little GPU time but counts as
    /// 100%.
    var usePercent: Int? { videoPercent ?? 0 > 0 ? 100 : loadPercent }
}

/// The larger of two optional values, ignoring nil.
func greater(_ one: Int?, _ other: Int?) -> Int? { one.map { max($0, other ?? $0) } ?? other }
