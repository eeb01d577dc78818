import Platform
public import Primitives

/// Whoever lends a graphics card tells presence what its owner does with it.
public protocol GPUSensor: Sendable {
    /// Nil where no card tells anything. The load is that of other programs. Never waits.
    func read(at now: Instant) -> GPUReading?
}

/// What the graphics cards of this machine tell: the most of any, and the memory of the largest.
public struct GPUReading: Hashable, Sendable {
    public var source: String
    public var loadPercent: Int?
    /// Of what decodes films.
    public var videoPercent: Int?
    public var celsius: Int?
    /// 0 where it is unknown.
    public var byteCount = 0
    public var freeByteCount = 0

    public init(source: String) { self.source = source }

    /// From `/sys/class/drm`: AMD's cards tell all of it, others their temperature at most.
    public init?(root: String) {
        let folder = root + "/sys/class/drm"
        self.init(source: folder)
        // Not their connectors, such as card0-DP-1.
        for name in Files.list(folder) where name.hasPrefix("card") && !name.contains("-") {
            let device = "\(folder)/\(name)/device"
            // A question would wake a laptop's card that sleeps.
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
            if let all = number("mem_info_vram_total"), let used = number("mem_info_vram_used") {
                (card.byteCount, card.freeByteCount) = (all, max(0, all - used))
            }
            self = merging(card)
        }
        if self == GPUReading(source: folder) { return nil }
    }

    public func merging(_ other: GPUReading) -> GPUReading {
        var both = other.byteCount > byteCount ? other : self
        both.loadPercent = greater(loadPercent, other.loadPercent)
        both.videoPercent = greater(videoPercent, other.videoPercent)
        both.celsius = greater(celsius, other.celsius)
        return both
    }

    /// The owner's use as one number. A film takes little of a card, and counts as all of it.
    var usePercent: Int? { videoPercent ?? 0 > 0 ? 100 : loadPercent }
}

/// Of what is known.
func greater(_ one: Int?, _ other: Int?) -> Int? { one.map { max($0, other ?? $0) } ?? other }
