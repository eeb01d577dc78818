import Platform

/// Reads the idle detection inputs that change slowly: power, temperature, metered connection and
/// user activity. Impossible values are skipped.
struct MachineSensors {
    let root: String
    /// The network interfaces that the machine's owner has marked as metered.
    let meteredInterfaces: [String]

    /// A sensor's value and the file it was read from.
    struct Reading<Value> {
        var value: Value
        var source: String
    }

    // MARK: power

    /// The combined readings of all batteries and power supplies.
    struct Power {
        var percent: Reading<Int>?
        var isCharging: Reading<Bool>?
        /// Whether every battery is full or at its charge limit.
        var isFull: Reading<Bool>?
        var celsius: Reading<Int>?
    }

    /// The charging status of one battery.
    private struct Battery {
        var isCharging: Reading<Bool>?
        var isFull: Reading<Bool>?
    }

    /// Reads the state of mains power and batteries from `/sys/class/power_supply`.
    func power() -> Power {
        let folder = root + "/sys/class/power_supply"
        var power = Power()
        var mains: [Reading<Bool>] = []
        var batteries: [Battery] = []
        for name in Files.list(folder) {
            let supply = folder + "/" + name
            // Skip the batteries of peripherals such as mice and headsets.
            guard Files.text(supply + "/scope") != "Device", let type = Files.text(supply + "/type")
            else { continue }
            if type == "Battery" || type == "UPS" {
                // Skip an empty battery bay.
                if Files.text(supply + "/present") == "0" { continue }
                batteries.append(battery(supply))
                read(supply, into: &power)
            } else if let online = number(supply + "/online"), online > 0 || type == "Mains" {
                // An unplugged USB port says nothing about mains power, so it is ignored.
                mains.append(Reading(value: online > 0, source: supply + "/online"))
            }
        }
        let charging = batteries.compactMap(\.isCharging)
        power.isCharging = mains.first { $0.value } ?? charging.first { $0.value }
        // A machine without a battery must be on external power, so it never reports false.
        if power.isCharging == nil, !batteries.isEmpty {
            power.isCharging = mains.first ?? charging.first
        }
        let full = batteries.compactMap(\.isFull)
        if power.isCharging?.value != false {
            power.isFull = full.first { !$0.value } ?? full.first
        }
        return power
    }

    /// Reads one battery's charge and temperature, keeping the lowest charge and highest
    /// temperature seen.
    private func read(_ supply: String, into power: inout Power) {
        if let percent = number(supply + "/capacity"), (0...100).contains(percent),
            percent < power.percent?.value ?? 101
        {
            power.percent = Reading(value: percent, source: supply + "/capacity")
        }
        // Tenths of a degree.
        if let tenths = number(supply + "/temp"), (-500...1_500).contains(tenths),
            tenths / 10 > power.celsius?.value ?? -51
        {
            power.celsius = Reading(value: tenths / 10, source: supply + "/temp")
        }
    }

    private func battery(_ supply: String) -> Battery {
        let source = supply + "/status"
        func says(_ isCharging: Bool?, isFull: Bool) -> Battery {
            Battery(
                isCharging: isCharging.map { Reading(value: $0, source: source) },
                isFull: Reading(value: isFull, source: source))
        }
        switch Files.text(source) {
        case "Full": return says(true, isFull: true)
        // On mains power at a charge limit. Older firmware reports this as "Unknown".
        case "Not charging", "Unknown": return says(nil, isFull: true)
        case "Discharging": return says(false, isFull: false)
        case "Charging":
            let limit = number(supply + "/charge_control_end_threshold") ?? 101
            return says(true, isFull: number(supply + "/capacity") ?? 0 >= limit)
        default: return Battery()
        }
    }

    // MARK: temperature

    /// The temperature in degrees Celsius of the hottest thermal zone in `/sys/class/thermal`.
    func hottestZone() -> Reading<Int>? {
        let folder = root + "/sys/class/thermal"
        var hottest: Reading<Int>?
        for name in Files.list(folder) where name.hasPrefix("thermal_zone") {
            let source = "\(folder)/\(name)/temp"
            // Thousandths of a degree. A value outside this range comes from a broken sensor.
            guard let milli = number(source), (-40_000...150_000).contains(milli),
                milli / 1_000 > hottest?.value ?? -41
            else { continue }
            hottest = Reading(value: milli / 1_000, source: source)
        }
        return hottest
    }

    // MARK: network

    /// Whether the interface of the default route is metered: a cellular modem, or one that the
    /// owner named. Nil if there is no such route.
    func metered() -> Reading<Bool>? {
        guard let name = defaultInterface() else { return nil }
        if meteredInterfaces.contains(name) {
            return Reading(value: true, source: "--metered " + name)
        }
        let source = "\(root)/sys/class/net/\(name)/uevent"
        let isCellular =
            Files.text(source)?.split(separator: "\n").contains("DEVTYPE=wwan") ?? false
        return Reading(value: isCellular, source: source)
    }

    private func defaultInterface() -> String? {
        // Interface, destination, gateway, flags, counts, metric, mask: in hexadecimal.
        for line in lines("/proc/net/route").dropFirst() {
            let fields = line.split(separator: "\t")
            if fields.count > 7, fields[1] == "00000000", fields[7] == "00000000" {
                return String(fields[0])
            }
        }
        for line in lines("/proc/net/ipv6_route") {
            let fields = line.split(separator: " ")
            guard fields.count == 10, fields[0].allSatisfy({ $0 == "0" }), fields[1] == "00",
                fields[9] != "lo"
            else { continue }
            return String(fields[9])
        }
        return nil
    }

    // MARK: the user

    /// The seconds since the last input on any terminal or console of this machine.
    func userIdle(wallSeconds: UInt64) -> Reading<Int>? {
        var latest: Reading<Int>?
        let terminals = Files.list(root + "/dev/pts").filter { Int($0) != nil }
            .map { root + "/dev/pts/" + $0 }
        let consoles = Files.list(root + "/dev")
            .filter { $0.hasPrefix("tty") && Int($0.dropFirst(3)) != nil }
            .map { root + "/dev/" + $0 }
        for path in terminals + consoles {
            guard let accessed = Files.accessSeconds(path) else { continue }
            let idle = wallSeconds > accessed ? Int(wallSeconds - accessed) : 0
            if idle < latest?.value ?? .max { latest = Reading(value: idle, source: path) }
        }
        return latest
    }

    // MARK: files

    private func lines(_ path: String) -> [Substring] {
        Files.text(root + path)?.split(separator: "\n") ?? []
    }

    private func number(_ path: String) -> Int? { Files.text(path).flatMap { Int($0) } }
}
