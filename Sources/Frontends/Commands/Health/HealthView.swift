import Circle
import Diagnosing
import Identity
import Membership
import MeshNode
import MeshSession
import Platform
import Primitives
import Runtime
import Store
import Wire

/// Turns what `bored health` has seen into its diagnosis, its screen or its table.
struct HealthView {
    let settings: Settings
    /// Nil if the command was shown a mesh, and does not look at this computer's own.
    private let computer: RecentCondition?

    init(_ settings: Settings, of swarm: Swarm) {
        self.settings = settings
        let isShown = !settings.flag(.here) && (settings.isSet(.peer) || settings.isSet(.join))
        let node = (try? settings.dataDirectory()).flatMap(settings.askedNode)
        let isOwn = node.map { $0.swarm == swarm } ?? swarm.isFleet
        computer = !isShown && isOwn ? RecentCondition(settings) : nil
    }

    func diagnosis(seeing sight: MeshSight) -> Diagnosis {
        Diagnosis(of: computer?.current, seeing: sight, isObserver: true)
    }

    /// Says what is wrong with this computer, if the mesh could not be asked.
    func noteOwnFaults() {
        guard computer != nil else { return }
        diagnosis(seeing: MeshSight(fleet: settings.report(on: FleetSnapshot()))).noteFaults()
    }

    func table(of sight: MeshSight, _ node: borrowing Node) -> String {
        sight.health.table(
            names: memberNames(node), answeredHere: answeredHere(sight),
            fleet: node.isInFleet ? sight.fleet : nil)
    }

    func draw(_ node: borrowing Node, isSurvey: Bool, _ diagnosis: Diagnosis) {
        var screen = screen(of: sight(node, surveyed: isSurvey ? node.knownStates : nil), node)
        screen.faults = diagnosis.faults
        let size = FullScreen.size
        // Unlike a watch, this can scroll.
        for line in screen.lines(width: size.width, height: max(size.height - 1, 60)) {
            Console.line(line.text(.ofOutput))
        }
    }

    /// Keeps the screen up to date until the user quits, whichever nodes come and go.
    func watch(_ session: inout MeshSession, isSurvey: Bool) throws {
        let terminal = try FullScreen()
        defer { terminal.close() }
        var history = MeshHistory()
        while !session.isInterrupted {
            let next = SystemClock.now() + .seconds(1)
            session.loop.with { $0.askInventories(at: $1, into: &$2) }
            let surveyed = try session.watch(isSurvey: isSurvey)
            let sight = sight(session.loop.node, surveyed: surveyed)
            // Joining again gives the computer new keys, which this session does not have.
            guard !sight.fleet.snapshot.isRevoked else {
                throw CommandError("A computer that is out of its fleet can't watch it.")
            }
            history.add(sight.health, at: .now())
            var screen = screen(of: sight, session.loop.node)
            (screen.history, screen.faults) = (history, diagnosis(seeing: sight).faults)
            terminal.show { [screen] in screen.lines(width: $0, height: $1) }
            try session.wait(for: max(.milliseconds(500), next.since(min(next, SystemClock.now()))))
        }
    }

    /// - Parameter surveyed: The states of the whole swarm, if it was surveyed.
    private func sight(_ node: borrowing Node, surveyed: [SignedState]?) -> MeshSight {
        var sight = MeshSight(
            .shown(by: node, surveyed: surveyed), states: node.knownStates,
            fleet: settings.report(on: FleetSnapshot(node, at: SystemClock.now())))
        sight.hasProbed = false
        return sight
    }

    private func screen(of sight: MeshSight, _ node: borrowing Node) -> HealthScreen {
        let (report, snapshot) = (sight.health, sight.fleet.snapshot)
        var screen = HealthScreen(report)
        // In a household, a member is a computer and has that name already.
        if snapshot.list == nil { screen.memberNames = memberNames(node) }
        if node.isInFleet, !report.isPartial {
            screen.offlineNames = snapshot.members.map(\.inventory).filter { member in
                !report.nodes.contains { $0.state.id == member.node }
            }.map(\.name)
        }
        let loadsOnDemand = node.isInFleet || sight.fleet.localNode?.isClosed == true
        let here = answeredHere(sight)
        screen.restingModels = sight.fleet.models.compactMap { model in
            let explanation: String? =
                if !loadsOnDemand || model.isLoaded && here.contains(model.about.model) {
                    here.contains(model.about.model)
                        ? "runs on this computer, but not for others" : nil
                } else if model.state == .ready {
                    "needs no loading"
                } else if model.isFault { nil } else {
                    "not loaded; "
                        + (model.obstacle?.reason
                            ?? (model.state == .loading ? "loading" : "the next request loads it"))
                }
            return explanation.map {
                .init(model.about.model, name: model.about.name, explanation: $0)
            }
        }
        return screen
    }

    /// The models that lack layers in the mesh, but that this computer runs by itself. With
    /// `--peer`, prompts run only on that mesh.
    private func answeredHere(_ sight: MeshSight) -> Set<Digest> {
        guard settings.mesh.peers.isEmpty else { return [] }
        return Set(sight.fleet.models.filter(\.runsHere).map(\.about.model))
            .intersection(sight.health.models.filter { !$0.missing.isEmpty }.map(\.digest))
    }

    /// The fleet member that each connected node joined as, by name or else by ID. Empty unless the
    /// data directory has the fleet's roster.
    private func memberNames(_ node: borrowing Node) -> [NodeID: String] {
        guard let roster = try? settings.dataDirectory().roster() else { return [:] }
        var names: [NodeID: String] = [:]
        for id in node.knownStates.map(\.state.id) {
            guard let member = node.certificate(of: id)?.member else { continue }
            let name = roster.members.first { $0.id == member }?.name ?? ""
            names[id] = name.isEmpty ? member.short : name
        }
        return names
    }
}
