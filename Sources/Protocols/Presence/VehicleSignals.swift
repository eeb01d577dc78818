/// The value of one vehicle signal, such as speed or charging state, as the vehicle's data broker
/// reports it.
public enum VehicleValue: Hashable, Sendable {
    case bool(Bool)
    case number(Double)
    case text(String)
}

/// A vehicle's latest signals, named according to COVESA's Vehicle Signal Specification 4.
///
/// Brokers report only changes, so a value holds until it is replaced. Unknown names and malformed
/// values are counted and dropped.
public struct VehicleSignals: Hashable, Sendable {
    public private(set) var isMoving: Bool?
    /// The vehicle's speed in kilometers per hour; negative in reverse.
    public private(set) var speed: Double?
    /// Whether the vehicle's low-voltage system is `ON` or `START`, which suggests that a trip is
    /// about to start.
    public private(set) var isSwitchedOn: Bool?
    public private(set) var batteryPercent: Double?
    public private(set) var isCharging: Bool?
    public private(set) var batteryCelsius: Double?
    public private(set) var isPluggedIn: Bool?
    /// The battery level at which the vehicle stops charging, in percent.
    public private(set) var chargeLimit: Double?

    public private(set) var takenCount: UInt64 = 0
    public private(set) var unknownCount: UInt64 = 0
    public private(set) var malformedCount: UInt64 = 0

    public init() {}

    private static let battery = "Vehicle.Powertrain.TractionBattery."

    /// The names, from the Vehicle Signal Specification, of the vehicle signals that idle detection
    /// understands.
    public static let names = [
        "Vehicle.IsMoving", "Vehicle.Speed", "Vehicle.LowVoltageSystemState",
        battery + "StateOfCharge.Current", battery + "Charging.IsCharging",
        battery + "Temperature.Average", battery + "Charging.ChargeLimit",
        battery + "Charging.IsChargingCableConnected",
        battery + "Charging.ChargingPort.AnyPosition.IsChargingCableConnected",
    ]

    /// Records the new value of one vehicle signal. Returns false if its name is unknown or its
    /// value is malformed.
    @discardableResult
    public mutating func take(_ name: String, _ value: VehicleValue) -> Bool {
        guard let index = Self.names.firstIndex(of: name) else {
            unknownCount += 1
            return false
        }
        var isGood = true
        switch index {
        case 0: isGood = set(\.isMoving, value.bool)
        case 1: isGood = set(\.speed, value.number(in: -500...500))
        case 2: isGood = set(\.isSwitchedOn, Self.isOn(value))
        case 3: isGood = set(\.batteryPercent, value.number(in: 0...100))
        case 4: isGood = set(\.isCharging, value.bool)
        case 5: isGood = set(\.batteryCelsius, value.number(in: -100...200))
        case 6: isGood = set(\.chargeLimit, value.number(in: 0...100))
        default: isGood = set(\.isPluggedIn, value.bool)
        }
        if isGood { takenCount += 1 } else { malformedCount += 1 }
        return isGood
    }

    /// Counts a line of vehicle signal input that could not be parsed.
    public mutating func countMalformed() { malformedCount += 1 }

    /// Overrides the machine's own sensor readings with the vehicle's signals.
    public func write(into signals: inout Signals) {
        let moves = [isMoving, speed.map { $0 != 0 }, isSwitchedOn].compactMap { $0 }
        if !moves.isEmpty { signals.isMoving = moves.contains(true) }
        if let batteryPercent { signals.batteryPercent = Int(batteryPercent) }
        if isCharging != nil || isPluggedIn != nil {
            signals.isCharging = isCharging == true || isPluggedIn == true
            signals.isBatteryFull = isPluggedIn == true && isCharging == false && isAtLimit
        }
        if let batteryCelsius { signals.batteryCelsius = Int(batteryCelsius.rounded(.up)) }
    }

    /// Whether the vehicle's battery has reached its charge limit, as opposed to waiting to charge
    /// at a cheaper time.
    private var isAtLimit: Bool {
        guard let batteryPercent, let chargeLimit else { return true }
        return batteryPercent >= chargeLimit - 1
    }

    private mutating func set<Value>(
        _ path: WritableKeyPath<VehicleSignals, Value?>, _ value: Value?
    ) -> Bool {
        guard let value else { return false }
        self[keyPath: path] = value
        return true
    }

    private static func isOn(_ value: VehicleValue) -> Bool? {
        guard case .text(let state) = value else { return nil }
        switch state {
        case "ON", "START": return true
        case "UNDEFINED", "LOCK", "OFF", "ACC": return false
        default: return nil
        }
    }
}

extension VehicleValue {
    var bool: Bool? {
        switch self {
        case .bool(let value): value
        case .text("true"): true
        case .text("false"): false
        default: nil
        }
    }

    /// A vehicle signal's value as a number, if it is within `range`. Accepts numeric strings, as
    /// the Vehicle Information Service Specification (VISS) sends them.
    func number(in range: ClosedRange<Double>) -> Double? {
        let value: Double?
        switch self {
        case .number(let number): value = number
        case .text(let text): value = Double(text)
        case .bool: value = nil
        }
        guard let value, range.contains(value) else { return nil }
        return value
    }
}
