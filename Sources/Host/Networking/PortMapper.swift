import CLinux
import CRouter
import Glibc
public import Identity
import Mailboxes
public import Platform
public import Primitives
import Synchronization

/// Maintains a port mapping on the local router (NAT-PMP, PCP or UPnP), so that a node is reachable
/// from the internet.
///
/// Requests go only to the default gateway. Responses can take seconds, so a dedicated thread waits
/// for them.
public final class PortMapper: Sendable {
    private let orders: Orders

    /// The commands and events that wake the port mapping thread.
    private final class Orders: Sendable {
        let bell: Doorbell
        /// Signaled by the port mapping thread at shutdown, once it has released the router's port
        /// mapping.
        let farewell: Doorbell
        let changes: Descriptor
        /// The socket that receives the router's port mapping announcements; negative if another
        /// program has bound the port exclusively.
        let announcements: CInt
        let isEnding = Atomic(false)
        let isHurried = Atomic(false)
        let doubtCount = Atomic(0)

        init() throws(SystemError) {
            changes = try Descriptor(bored_interfaces_watch(), "netlink")
            do throws(Doorbell.Failure) {
                bell = try Doorbell()
                farewell = try Doorbell()
            } catch {
                throw SystemError(code: error.code, call: "eventfd")
            }
            announcements = bored_announcements_open()
        }

        deinit { if announcements >= 0 { close(announcements) } }

        /// Puts the port mapping thread to sleep until a command arrives or its next request or
        /// route lookup is due. Passes network changes and router announcements on to the port
        /// mapping client.
        func wait(for asker: inout PortMappingClient) {
            // poll(2) ignores a negative descriptor.
            var wanted = [bell.descriptor, changes.number, announcements].map {
                pollfd(fd: $0, events: Int16(POLLIN), revents: 0)
            }
            let left = asker.nextStep.since(SystemClock.now())
            // The array's size is passed with it. A timeout of one day stands in for no timeout.
            let limit = min(left.milliseconds + 1, 86_400_000)
            guard unsafe poll(&wanted, nfds_t(wanted.count), Int32(limit)) > 0 else { return }
            if wanted[0].revents != 0 { bell.clear() }
            if wanted[1].revents != 0, bored_interfaces_changed(changes.number) != 0 {
                asker.networkChanged()
            }
            if wanted[2].revents != 0 { asker.readAnnouncements(from: wanted[2].fd) }
        }
    }

    /// Starts asking the router to forward a port to the node's socket; nil if a mapping is
    /// pointless because the socket is bound to loopback or to a specific IPv6 address.
    ///
    /// - Parameters:
    ///   - keys: the node's keys, which let it reclaim its PCP mapping after a crash.
    ///   - tell: called on the port mapping thread with each new external address, or with nil when
    ///     the mapping is lost.
    public init?(
        of bound: PeerAddress, keys: NodeKeys, tell: @escaping @Sendable (PeerAddress?) -> Void
    ) throws(SystemError) {
        guard !bound.isLoopback, bound.isWildcard || bound.isIPv4 else { return nil }
        let orders = try Orders()
        self.orders = orders
        // A live mapping is refused to any other nonce (RFC 6887 section 11.3). Ed25519 signatures
        // are deterministic, and this one is never published, so it is stable and unguessable.
        let nonce = Array(
            keys.sign(Array("bored pcp nonce".utf8)).bytes.prefix(bored_pcp_nonce_size))
        _ = try PlainThread(name: "bored-router") {
            var asker = PortMappingClient(bound: bound, nonce: nonce, tell: tell)
            while !orders.isEnding.load(ordering: .sequentiallyConsistent) {
                if orders.isHurried.exchange(false, ordering: .sequentiallyConsistent) {
                    asker.hurry()
                }
                asker.advance()
                orders.wait(for: &asker)
            }
            asker.giveBack()
            orders.farewell.ring()
        }
    }

    /// Renews the router's port mapping early if the node has new reason to doubt that it works,
    /// which a change in `Node.portMappingDoubtCount` signals.
    public func note(doubtCount: Int) {
        guard orders.doubtCount.exchange(doubtCount, ordering: .relaxed) != doubtCount else {
            return
        }
        orders.isHurried.store(true, ordering: .sequentiallyConsistent)
        orders.bell.ring()
    }

    /// Releases the port mapping on the router at shutdown. If the router does not respond, the
    /// mapping lasts until it expires.
    public func finish() {
        orders.isEnding.store(true, ordering: .sequentiallyConsistent)
        orders.bell.ring()
        var wanted = pollfd(fd: orders.farewell.descriptor, events: Int16(POLLIN), revents: 0)
        // A single structure, matching the count.
        _ = unsafe poll(&wanted, 1, Int32(PortMappingSettings.farewellTime.milliseconds))
    }
}

/// Sends the router the NAT-PMP, PCP or UPnP requests that create, renew and release a port
/// mapping, when a `PortMappingPlan` schedules them.
private struct PortMappingClient {
    /// A protocol for asking a router to forward a port: NAT-PMP, PCP or UPnP.
    private enum Dialect { case natPMP, pcp, upnp }

    private let bound: PeerAddress
    private let tell: @Sendable (PeerAddress?) -> Void
    private var plan: PortMappingPlan
    private var told: PeerAddress?
    private var route = bored_route()
    private var nextLook: Instant
    /// The port mapping protocols to try, starting with the one that the router last responded to.
    private var dialects = [Dialect.natPMP, .pcp, .upnp]
    private let nonce: [UInt8]
    private var place = bored_upnp_place()

    init(bound: PeerAddress, nonce: [UInt8], tell: @escaping @Sendable (PeerAddress?) -> Void) {
        self.bound = bound
        self.nonce = nonce
        self.tell = tell
        let now = SystemClock.now()
        plan = PortMappingPlan(port: bound.port, seed: SystemEntropy.seed(), at: now)
        // The router is unknown until the first route lookup.
        plan.rest()
        nextLook = now
    }

    var nextStep: Instant { min(plan.nextAsk, nextLook) }

    mutating func hurry() { plan.hurry(at: SystemClock.now()) }

    mutating func readAnnouncements(from descriptor: CInt) {
        guard bored_announcements_read(descriptor, route) != 0 else { return }
        plan.routerAnnounced(at: SystemClock.now())
    }

    /// Schedules a new lookup of the default gateway after a network change. It is delayed because
    /// routes appear shortly after addresses.
    mutating func networkChanged() { nextLook = SystemClock.now() + .seconds(1) }

    mutating func advance() {
        let now = SystemClock.now()
        if nextLook <= now { look(at: now) }
        if plan.nextAsk <= now { ask() }
        guard plan.address != told else { return }
        told = plan.address
        tell(told)
    }

    mutating func giveBack() {
        guard plan.address != nil else { return }
        close(plan.port)
    }

    /// Finds the default gateway and determines whether this machine is behind NAT.
    private mutating func look(at now: Instant) {
        nextLook = .never
        var found = bored_route()
        // The structure is a local variable.
        let hasRouter = unsafe bored_route_find(&found) == 0
        guard found.router != route.router || found.own != route.own else { return }
        route = found
        place = bored_upnp_place()
        let own = PeerAddress(found.own, port: bound.port)
        if hasRouter, own.isPrivate, bound.isWildcard || bound == own {
            plan.move(at: now)
        } else {
            plan.rest()
        }
    }

    private mutating func ask() {
        var answer = PortMappingPlan.Answer.none
        for dialect in dialects {
            answer = ask(by: dialect)
            if case .none = answer { continue }
            dialects = [dialect] + dialects.filter { $0 != dialect }
            break
        }
        let isKept = plan.take(answer, at: SystemClock.now())
        if !isKept, case .granted(let outer, _) = answer { close(outer.port) }
    }

    private mutating func ask(by dialect: Dialect) -> PortMappingPlan.Answer {
        let seconds = UInt32(PortMappingSettings.life.seconds)
        var opening = bored_opening()
        // The structures belong to this value.
        let status =
            switch dialect {
            case .natPMP:
                unsafe bored_natpmp_open(route, bound.port, plan.port, seconds, &opening)
            case .pcp:
                unsafe bored_pcp_map(nonce, route, bound.port, plan.port, seconds, &opening)
            case .upnp:
                unsafe bored_upnp_open(&place, route, bound.port, plan.port, seconds, &opening)
            }
        switch Int(status) {
        case bored_router_agreed:
            let life = opening.seconds == 0 ? nil : Interval.seconds(Int(opening.seconds))
            return .granted(PeerAddress(opening.address, port: opening.port), life)
        case bored_router_port_taken: return .portTaken
        default: return .none
        }
    }

    private mutating func close(_ outer: UInt16) {
        switch dialects[0] {
        case .natPMP: _ = bored_natpmp_close(route, bound.port)
        // The nonce has the size that the C header specifies.
        case .pcp: _ = unsafe bored_pcp_map(nonce, route, bound.port, 0, 0, nil)
        // The structure belongs to this value.
        case .upnp: _ = unsafe bored_upnp_close(&place, route, outer)
        }
    }
}

extension PeerAddress {
    /// Creates an address from an IPv4 address in integer form.
    fileprivate init(_ number: UInt32, port: UInt16) {
        self.init(high: 0, low: 0x0000_FFFF_0000_0000 | UInt64(number), port: port)
    }
}
