internal import Primitives

/// Where a computer stands on the internet: near which city, on what line, behind which router.
struct Site {
    struct City {
        /// From the middle of the earth, in kilometres.
        let place: (x: Double, y: Double, z: Double)
        let hoursAfterGreenwich: Int
    }

    /// Frankfurt, London, New York, Chicago, San Francisco, São Paulo, Mumbai, Singapore, Tokyo and
    /// Sydney. A tenth of all computers stand near each.
    static let cities = [
        City(place: (4_039, 617, 4_888), hoursAfterGreenwich: 1),
        City(place: (3_965, -9, 4_987), hoursAfterGreenwich: 0),
        City(place: (1_330, -4_642, 4_155), hoursAfterGreenwich: -5),
        City(place: (196, -4_739, 4_253), hoursAfterGreenwich: -6),
        City(place: (-2_700, -4_251, 3_902), hoursAfterGreenwich: -8),
        City(place: (4_011, -4_246, -2_546), hoursAfterGreenwich: -3),
        City(place: (1_772, 5_754, 2_083), hoursAfterGreenwich: 5),
        City(place: (-1_521, 6_185, 150), hoursAfterGreenwich: 8),
        City(place: (-3_946, 3_348, 3_716), hoursAfterGreenwich: 9),
        City(place: (-4_636, 2_548, -3_551), hoursAfterGreenwich: 10),
    ]

    /// One of twenty computers each; nil has no router. With three symmetric ones, 69 % of the
    /// pairs that both have a router have none of that kind: hole punching was measured to work for
    /// 70 % on the internet.
    private static let kinds: [SimulatedRouter.Kind?] =
        [nil, nil, .fullCone, .fullCone, .firewall, .symmetric, .symmetric, .symmetric]
        + Array(repeating: .cone, count: 12)

    let city: Int
    let routerKind: SimulatedRouter.Kind?
    /// One way, from the computer to its city's exchange.
    private let lastMile: Interval

    /// The first computer has no router: it is everybody's first contact.
    init(number: Int, random: inout SeededRandom) {
        city = number % Self.cities.count
        routerKind = number == 0 ? nil : Self.kinds[random.below(Self.kinds.count)]
        lastMile = random.interval(.milliseconds(5), .milliseconds(20))
    }

    /// Each computer has a /24 of its own. No packet of a world leaves the process.
    static func host(_ number: Int, port: UInt16) -> PeerAddress {
        PeerAddress(
            UInt8(11 + number >> 16), UInt8(number >> 8 & 255), UInt8(number & 255), 1, port: port)
    }

    /// Whose host an address has; nil for a private one.
    static func number(at address: PeerAddress) -> Int? {
        address.isPrivate || !address.isIPv4 ? nil : Int(address.low >> 8 & 0xFF_FFFF) - 11 << 16
    }

    /// One way. Light takes 5 µs for a kilometre of fibre, and cables are half as long again as the
    /// straight line: 89 ms from Frankfurt to New York and back.
    func latency(to other: Site) -> Interval {
        let (here, there) = (Self.cities[city].place, Self.cities[other.city].place)
        let (x, y, z) = (here.x - there.x, here.y - there.y, here.z - there.z)
        let kilometres = (x * x + y * y + z * z).squareRoot()
        return lastMile + other.lastMile + .microseconds(Int(kilometres * 7.5))
    }

    /// The chance that its owner leaves it alone. A world begins at midnight in Greenwich.
    func idlePerMillion(at now: Instant) -> Int {
        let hours = Int(now.since(.origin).seconds / 3_600)
        let hour = (hours + Self.cities[city].hoursAfterGreenwich + 24) % 24
        return (7..<23).contains(hour) ? 400_000 : 850_000
    }
}
