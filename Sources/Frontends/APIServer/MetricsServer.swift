import Gateway
import HTTP
import Mailboxes
public import MeshNode
import MeshSession
import Platform
import Policies
public import Primitives
public import Runtime
import Sensors
import Synchronization

/// Serves a node's Prometheus metrics, on its own address and thread.
public final class MetricsServer: Sendable {
    /// The address that the metrics server listens on, with port 0 replaced by the port that the
    /// system chose.
    public let address: PeerAddress
    private let shared: Shared
    private let thread: PlainThread

    /// The state that the Prometheus metrics server's thread shares with the node's thread.
    fileprivate final class Shared: Sendable {
        /// The HTTP server for Prometheus metrics. Only its own thread uses it; the lock satisfies
        /// the compiler.
        let server: Mutex<HTTPServer>
        let doorbell: Doorbell
        let isEnding = Atomic(false)
        let node: ControlClient
        let price: Double?
        let member = Mutex<MemberStatus?>(nil)
        let mesh = Mutex<(health: HealthReport, next: Instant)?>(nil)

        init(_ server: consuming sending HTTPServer, _ node: ControlClient, price: Double?) {
            doorbell = server.doorbell
            self.server = Mutex(server)
            self.node = node
            self.price = price
        }
    }

    /// Starts an HTTP server for a node's Prometheus metrics on its own thread.
    ///
    /// - Parameters:
    ///   - node: provides the counters.
    ///   - price: the price of a kilowatt-hour.
    public init(at address: PeerAddress, of node: ControlClient, price: Double?) throws {
        var settings = HTTPSettings()
        settings.connectionCount = Limits.metricsConnectionCount
        settings.bodyByteCount = 0
        let server = try HTTPServer(listen: [address], settings: settings)
        self.address = server.addresses[0]
        let shared = Shared(server, node, price: price)
        self.shared = shared
        thread = try PlainThread(name: "bored-metrics") { shared.serve() }
    }

    /// A warning that other machines can read the node's metrics, or nil if they are served on
    /// loopback.
    public var warning: String? {
        guard !address.isLoopback else { return nil }
        return "Anyone who can reach \(address) can read this node's metrics."
    }

    /// Refreshes the Prometheus metrics about the mesh from a node's view, unless they are still
    /// recent.
    public func update(_ node: borrowing Node, at now: Instant) {
        guard shared.mesh.withLock({ $0.map { $0.next <= now } ?? true }) else { return }
        let health = HealthReport(node, states: node.workingStates)
        let member = node.memberStatus
        shared.member.withLock { $0 = member }
        shared.mesh.withLock { $0 = (health, now + GatewaySettings.metricsMeshInterval) }
    }

    /// Stops the metrics server and waits for its thread. Call this at most once.
    public func finish() {
        shared.isEnding.store(true, ordering: .releasing)
        shared.doorbell.ring()
        thread.join()
    }
}

extension MetricsServer.Shared {
    fileprivate func serve() {
        server.withLock { server in
            while !isEnding.load(ordering: .acquiring) {
                for event in server.turn(until: .never, now: SystemClock.now()) {
                    if case .request(let request) = event { answer(request, by: &server) }
                }
            }
        }
    }

    private func answer(_ request: HTTPRequest, by server: inout HTTPServer) {
        func reply(_ status: Int, _ text: String, _ headers: [(String, String)] = []) {
            let type = status == 200 ? MetricsText.contentType : "text/plain; charset=utf-8"
            server.reply(
                to: request.id, status: status, headers: headers + [("Content-Type", type)],
                body: Array(text.utf8))
        }
        // Guard against DNS rebinding: a foreign page is not a local program.
        if request.peer.isLoopback,
            case .refused(let error, _) = AccessRules().verdict(for: request.head)
        {
            return reply(error.kind.status, error.message + "\n")
        }
        let path = Gateway.path(of: .metrics)
        guard request.path == path else { return reply(404, "See \(path).\n") }
        guard ["GET", "HEAD"].contains(request.method) else {
            return reply(405, "GET only.\n", [("Allow", "GET, HEAD")])
        }
        reply(200, text)
    }

    private var text: String {
        var text = MetricsText()
        if let mesh = mesh.withLock({ $0?.health }) { text.add(mesh) }
        if let member = member.withLock({ $0 }) { text.add(member) }
        let modules = node.askCounters() ?? []
        text.add(EnergyCounters(in: modules), price: price)
        text.add(modules.filter { $0.name != EnergyCounters.module })
        if let curated = node.askCuratedCounters() { text.add(curated) }
        return text.text
    }
}
