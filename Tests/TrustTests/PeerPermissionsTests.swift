import Testing
import Trust
import Wire

/// Tests who may have a node do what. `FleetTests` covers who may connect.
struct PeerPermissionsTests {
    /// The kinds of peer that the table tells apart.
    private enum Peer: CaseIterable {
        case stranger, nearby, trusted, circle

        var relation: PeerRelation {
            var relation = PeerRelation()
            relation.isNearby = self == .nearby
            relation.isTrusted = self == .trusted
            relation.isInCircle = self == .circle
            return relation
        }
    }

    /// One row of the table: a node, an action, and the peers that may take it.
    private struct Row {
        let name: String
        let action: PeerAction
        let allowed: [Peer]
        var node = PeerPermissions()

        init(
            _ name: String, _ action: PeerAction, _ allowed: [Peer],
            _ change: (inout PeerPermissions) -> Void = { _ in }
        ) {
            (self.name, self.action, self.allowed) = (name, action, allowed)
            change(&node)
        }
    }

    private static let anyone = Peer.allCases
    private static let work: [PeerAction] = [
        .continueWork, .runStage(.accepted), .runTask(.accepted), .forwardInputs,
    ]

    private func check(_ rows: [Row]) {
        for row in rows {
            let allowed = Peer.allCases.filter {
                row.node.refusal(of: row.action, by: $0.relation) == nil
            }
            #expect(allowed == row.allowed, "\(row.action): \(row.name)")
        }
    }

    @Test(arguments: work)
    func `anyone may use an idle node, and only its circle a busy one`(action: PeerAction) {
        check([
            Row("idle", action, Self.anyone),
            Row("idle, --run circle", action, Self.anyone) {
                $0.servesCircleDuring = [.userActive]
            },
            Row("in use", action, []) { $0.presence = .userActive },
            Row("in use, --run circle", action, [.circle]) {
                ($0.presence, $0.servesCircleDuring) = (.userActive, [.userActive])
            },
            Row("paused, --run circle", action, []) {
                ($0.presence, $0.servesCircleDuring) = (.paused, [.userActive])
            },
            Row("leaving", action, []) { $0.presence = .leaving },
        ])
    }

    @Test func `only the circle may add a model`() {
        check([
            Row("default", .addModel, [.circle]),
            Row("paused", .addModel, [.circle]) { $0.presence = .paused },
            Row("--no-shared-models", .addModel, []) { $0.takesModels = false },
            Row("client", .addModel, []) { $0.isClient = true },
            Row("default", .storePiece, [.circle]),
            Row("in use", .storePiece, [.circle]) { $0.presence = .userActive },
            Row("loaded", .storePiece, [.circle]) { $0.presence = .foreignLoad },
            Row("paused", .storePiece, []) { $0.presence = .paused },
            Row("--no-shared-models", .storePiece, []) { $0.takesModels = false },
        ])
    }

    @Test func `programs run only for those whom the owner allows`() {
        let program = PeerAction.runProgram(isFromListedPublisher: false)
        check([
            Row("default", program, []),
            Row("circle", program, [.circle]) { $0.runsProgramsOfCircle = true },
            Row("anyone", program, Self.anyone) { $0.runsProgramsOfAnyone = true },
            Row("signed", .runProgram(isFromListedPublisher: true), Self.anyone),
        ])
    }

    @Test func `trusted and nearby peers skip checks, and the circle does not`() {
        check([
            Row("default", .skipChecks, [.nearby, .trusted]),
            Row("--check spot", .skipChecks, [.trusted]) { $0.check = .spot },
            Row("--check twice", .skipChecks, [.trusted]) { $0.check = .twice },
        ])
    }

    @Test func `only a peer that is never checked for cheating gets orders`() {
        check([
            Row("default", .takeOrders, [.nearby, .trusted]),
            Row("home fleet", .takeOrders, [.nearby, .trusted, .circle]) { $0.isHome = true },
            Row("--check none", .takeOrders, Self.anyone) { $0.check = .none },
            Row("--check spot", .takeOrders, [.trusted]) { ($0.check, $0.isHome) = (.spot, true) },
        ])
    }

    @Test func `a client runs no tasks for others, and a metered node forwards no inputs`() {
        check([
            Row("client", .runTask(.accepted), []) { $0.isClient = true },
            Row("metered", .forwardInputs, []) { $0.isMetered = true },
            Row("metered", .runTask(.accepted), Self.anyone) { $0.isMetered = true },
        ])
    }

    @Test(arguments: work)
    func `a node's own work is never refused`(action: PeerAction) {
        var (node, own) = (PeerPermissions(), PeerRelation())
        (node.presence, node.isClient, node.isMetered, own.isSelf) = (.paused, true, true, true)
        #expect(node.refusal(of: action, by: own) == nil)
    }

    @Test func `a refusal names the reason that the peer can act on`() {
        var node = PeerPermissions()
        func refusals(_ actions: PeerAction...) -> [PeerRefusal?] {
            actions.map { node.refusal(of: $0, by: Peer.circle.relation) }
        }
        #expect(refusals(.runStage(.unpaid), .runTask(.unpaid)) == [.unpaid, .unpaid])
        #expect(refusals(.runStage(.overdrawn), .runTask(.overdrawn)) == [.overdrawn, nil])
        #expect(refusals(.runStage(.unpaidWithoutVouchers)) == [.forbidden])
        #expect(refusals(.runTask(.unpaidWithoutVouchers)) == [.forbidden])
        node.presence = .paused
        #expect(refusals(.runStage(.unpaid), .runTask(.unpaid)) == [.busy, .unpaid])
    }
}
