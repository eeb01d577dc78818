import Gateway
import HTTP
import Mailboxes
public import MeshNode
public import Primitives
public import Runtime
import Synchronization

/// Tells Prometheus how a node is, at an address of its own and on a thread of its own.
public final class MetricsServer: Sendable {
    /// As bound: with the port that the system chose for 0.
    public let address: PeerAddress
    private let shared: Shared
    private let thread: PlainThread

    fileprivate final class Shared: Sendable {
        /// Only the thread uses it; the lock is there for the compiler.
        let server: Mutex<HTTPServer>
        let doorbell: Doorbell
        let isEnding = Atomic(false)
        let node: ControlClient
        let price: Double?
        let mesh = Mutex<(health: HealthReport, next: Instant)?>(nil)

        init(_ server: consuming sending HTTPServer, _ node: ControlClient, price: Double?) {
            doorbell = server.doorbell
            self.server = Mutex(server)
            self.node = node
            self.price = price
        }
    }

    /// - Parameters:
    ///   - node: has the counters.
    ///   - price: of a kilowatt hour.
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

    /// What the owner has to know of this address; nil where only this machine reaches it.
    public var warning: String? {
        guard !address.isLoopback else { return nil }
        return "Anyone who can reach \(address) can read this node's metrics."
    }

    /// Takes what the node knows of the mesh, if it is time for that.
    public func update(_ node: borrowing Node, at now: Instant) {
        guard shared.mesh.withLock({ $0.map { $0.next <= now } ?? true }) else { return }
        let health = HealthReport(node, states: node.workingStates)
        shared.mesh.withLock { $0 = (health, now + ServiceSettings.metricsMeshInterval) }
    }

    /// Ends the thread. Called at most once.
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
        // A page whose name has come to lead here is no program of this machine.
        if request.peer.isLoopback,
            case .refused(let error, _) = AccessRules().verdict(for: request.head)
        {
            return reply(error.kind.status, error.message + "\n")
        }
        guard request.path == "/metrics" else { return reply(404, "See /metrics.\n") }
        guard ["GET", "HEAD"].contains(request.method) else {
            return reply(405, "GET only.\n", [("Allow", "GET, HEAD")])
        }
        reply(200, text)
    }

    private var text: String {
        var text = MetricsText()
        if let mesh = mesh.withLock({ $0?.health }) { text.add(mesh) }
        let modules = node.askCounters() ?? []
        text.add(EnergyCounters(in: modules), price: price)
        text.add(modules.filter { $0.name != EnergyCounters.module })
        return text.text
    }
}
