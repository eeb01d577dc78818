import Circle
import Generating
import MeshSession
import Primitives
import Testing
import Wire

/// A request on a laptop, for a model that only the desk stores. Times are in seconds.
@Suite struct FleetWaitTests {
    let model = Digest(Bytes32(Array(repeating: 7, count: 32)))
    var fleet = FleetSnapshot()
    var wait = FleetWait(isPatient: false)
    let offline = FleetWait.Step.say(
        "waiting, because big can't run: stored on desk, which is offline")
    let restarting = FleetWait.Step.say("waiting for desk to come back")

    init() {
        fleet.isPrivate = true
        for (number, name) in ["desk", "laptop"].enumerated() {
            let id = NodeID(Bytes32(Array(repeating: UInt8(number), count: 32)))
            var (inventory, state) = (Inventory(of: id), NodeState(id: id, sequence: 1))
            var copy = ModelCopy(
                of: model, name: "big", hasPiece: Array(repeating: number == 0, count: 7))
            (copy.layersByteCount, copy.isImported) = (6 << 20, number == 0)
            (inventory.name, inventory.copies, inventory.takenAt) = (name, [copy], 1)
            (inventory.freeByteCount, state.presence, state.memoryMebibytes) = (1 << 30, .idle, 8)
            fleet.members.append(.init(inventory, state: state))
        }
    }

    mutating func look(at times: Int..., hasResponded: Bool = false) -> [FleetWait.Step] {
        times.map {
            wait.look(
                at: FleetReport(fleet), for: model, hasResponded: hasResponded, isLoading: false,
                at: .origin + .seconds($0))
        }
    }

    @Test mutating func `a request says at once that a computer is off, and soon fails`() {
        #expect(look(at: 0, 60) == [.wait, .wait])
        fleet.members[0].state = nil
        #expect(look(at: 62, 64, 68) == [offline, .wait, .fail])
        #expect(wait.obstacle?.failure(of: "big").contains("Turn on desk.") == true)
    }

    @Test mutating func `a computer that only looks offline for a moment fails nothing`() {
        let state = exchange(&fleet.members[0].state, with: nil)
        #expect(look(at: 0, 4) == [offline, .wait])
        fleet.members[0].state = state
        #expect(look(at: 6, 60) == [.wait, .wait] && wait.obstacle == nil)
    }

    @Test mutating func `a response that has begun waits for a restart, and says for whom`() {
        fleet.members[0].state = nil
        #expect(look(at: 0, 590, 600, hasResponded: true) == [restarting, .wait, .fail])
    }

    @Test mutating func `so does a copy, but only if it was making progress`() {
        fleet.members[1].inventory.copies[0].wantedByteCount = 6 << 20
        var idle = self
        _ = idle.look(at: 0, 2)
        idle.fleet.members[0].state = nil
        #expect(idle.look(at: 4, 10) == [offline, .fail])

        _ = look(at: 0)
        fleet.members[1].inventory.copies[0].fetchedByteCount = 3 << 20
        #expect(look(at: 2) == [.say("copying big: laptop 50% of 6.0 MiB")])
        fleet.members[0].state = nil
        #expect(look(at: 4, 590) == [restarting, .wait])
    }

    @Test mutating func `nobody waits for pieces that no computer has`() {
        fleet.members[0].inventory.copies[0].hasPiece[3] = false
        #expect(look(at: 0, 6, hasResponded: true).last == .fail)
    }

    @Test(arguments: [false, true], [false, true])
    mutating func `nor for a deleted model`(isPatient: Bool, leavesManifest: Bool) {
        wait = FleetWait(isPatient: isPatient)
        #expect(look(at: 0) == [.wait])
        fleet.members[0].inventory.copies = []
        if !leavesManifest { fleet.members[1].inventory.copies = [] }
        let line = "waiting, because big can't run: it has been deleted from all of your computers"
        #expect(look(at: 2, 8) == [.say(line), .fail])
    }

    @Test mutating func `a request with a timeout of its own is told, and keeps waiting`() {
        (wait, fleet.members[0].state) = (FleetWait(isPatient: true), nil)
        #expect(look(at: 0, 3_600) == [offline, .wait])
    }

    @Test mutating func `a client that no node has answered blames no computer`() {
        var part = fleet.members[0].inventory.copies[0]
        part.hasPiece[3] = false
        fleet.members = fleet.members.map { .init(Inventory(of: $0.inventory.node), state: nil) }
        let report = FleetReport(fleet, here: .init(copies: [part]))
        let steps = [0, 60].map {
            wait.look(
                at: report, for: model, hasResponded: false, isLoading: false,
                at: .origin + .seconds($0))
        }
        #expect(steps.last == .wait && wait.obstacle == .unknown)
    }

    @Test mutating func `a full disk that may not matter is only suspected`() {
        fleet.members[1].inventory.freeByteCount = 0
        #expect(look(at: 0, 60) == [.wait, .wait] && wait.suspect == .disk("laptop", isFull: true))
    }

    @Test mutating func `nothing is concluded where a stranger may have the model`() {
        (fleet.isPrivate, fleet.members[0].state) = (false, nil)
        #expect(look(at: 0, 60) == [.wait, .wait])
    }
}
