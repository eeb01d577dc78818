internal import Primitives

/// A computer's location on the simulated internet: its nearest city, its last-mile latency and its
/// kind of NAT.
struct Site {
    /// A city's position and time zone, which determine latency and when owners are active.
    struct City {
        /// A simulated city's position relative to the center of the earth, in kilometers.
        let place: (x: Double, y: Double, z: Double)
        let hoursAfterGreenwich: Int
    }

    /// The cities of the simulated internet: Frankfurt, London, New York, Chicago, San Francisco,
    /// São Paulo, Mumbai, Singapore, Tokyo and Sydney. Each has a tenth of all computers.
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

    /// The distribution of router kinds, one entry per twenty computers; nil means no router. With
    /// three symmetric NATs, 69% of the pairs of computers behind routers involve none. This
    /// matches the 70% success rate measured for hole punching on the internet.
    private static let kinds: [SimulatedRouter.Kind?] =
        [nil, nil, .fullCone, .fullCone, .firewall, .symmetric, .symmetric, .symmetric]
        + Array(repeating: .cone, count: 12)

    let city: Int
    let routerKind: SimulatedRouter.Kind?
    /// The one-way latency from the computer to its city's internet exchange.
    private let lastMile: Interval

    /// Picks a simulated computer's city and kind of NAT at random. Computer 0 never has a router,
    /// because it is the bootstrap peer.
    init(number: Int, publicPerMillion: Int? = nil, random: inout SeededRandom) {
        let routerKind: SimulatedRouter.Kind?
        if let share = publicPerMillion {
            let closed = Self.kinds.filter { $0 ?? .fullCone != .fullCone }
            let isPublic = number == 0 || random.chance(perMillion: share)
            routerKind = isPublic ? nil : closed[random.below(closed.count)]
        } else {
            routerKind = number == 0 ? nil : Self.kinds[random.below(Self.kinds.count)]
        }
        self.init(city: number % Self.cities.count, routerKind: routerKind, random: &random)
    }

    init(city: Int, routerKind: SimulatedRouter.Kind?, random: inout SeededRandom) {
        (self.city, self.routerKind) = (city, routerKind)
        lastMile = random.interval(.milliseconds(5), .milliseconds(20))
    }

    /// Returns a computer's public address, in a /24 of its own. Simulated packets never leave the
    /// process.
    static func host(_ number: Int, port: UInt16) -> PeerAddress {
        PeerAddress(
            UInt8(11 + number >> 16), UInt8(number >> 8 & 255), UInt8(number & 255), 1, port: port)
    }

    /// Returns the number of the simulated computer that has a given public address, or nil for a
    /// private address.
    static func number(at address: PeerAddress) -> Int? {
        address.isPrivate || !address.isIPv4 ? nil : Int(address.low >> 8 & 0xFF_FFFF) - 11 << 16
    }

    /// Returns the one-way latency between two computers on the simulated internet. Light takes 5
    /// µs per kilometer of fiber, and cables are 1.5 times as long as the straight line. This gives
    /// a round trip of 89 ms between Frankfurt and New York.
    func latency(to other: Site) -> Interval {
        let (here, there) = (Self.cities[city].place, Self.cities[other.city].place)
        let (x, y, z) = (here.x - there.x, here.y - there.y, here.z - there.z)
        let kilometres = (x * x + y * y + z * z).squareRoot()
        return lastMile + other.lastMile + .microseconds(Int(kilometres * 7.5))
    }

    /// Returns the probability that a simulated computer is idle at its local time of day. A
    /// simulation starts at midnight UTC.
    func idlePerMillion(at now: Instant) -> Int {
        let hours = Int(now.since(.origin).seconds / 3_600)
        let hour = (hours + Self.cities[city].hoursAfterGreenwich + 24) % 24
        return (7..<23).contains(hour) ? 400_000 : 850_000
    }
}
