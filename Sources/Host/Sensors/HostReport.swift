import Platform
import Presence
public import Primitives

/// What the host of a virtual machine says about itself. The guest's own sensors see none of it.
public struct HostReport: Hashable, Sendable {
    static let path = "/run/bored-host"

    var loadPercent: Int?
    var userIdleSeconds: Int?
    var batteryPercent: Int?
    var isPluggedIn: Bool?
    var isBatteryFull: Bool?
    /// The host's address on the LAN, with the port that leads to the node.
    public var address: PeerAddress?

    init() {}

    /// Reads the report's file. One that is missing or no longer renewed says nothing.
    init(root: String, at wall: WallTime) {
        let path = root + Self.path
        guard let stamp = Files.stamp(path),
            abs(Int(wall.seconds) - stamp.seconds) <= Int(SensorSettings.hostReportLifetime.seconds)
        else { return }
        for word in (Files.text(path) ?? "").split(whereSeparator: {
            $0.isWhitespace || !$0.isASCII
        }) {
            let parts = word.split(separator: "=")
            if parts.count == 2 { take(parts[0], String(parts[1])) }
        }
    }

    private mutating func take(_ name: Substring, _ value: String) {
        let number = Double(value).flatMap { (0..<1e9).contains($0) ? Int($0) : nil }
        let flag = ["yes": true, "no": false][value]
        let percent = number.flatMap { $0 <= 100 ? $0 : nil }
        switch name {
        case "load": loadPercent = percent
        case "idle": userIdleSeconds = number
        case "battery": batteryPercent = percent
        case "plugged": isPluggedIn = flag
        case "full": isBatteryFull = flag
        case "address":
            address = PeerAddress(value).flatMap { $0.isUnspecified || $0.isLoopback ? nil : $0 }
        default: break
        }
    }
}
