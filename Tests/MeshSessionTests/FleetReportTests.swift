import Circle
import Identity
import MeshSession
import Primitives
import Store
import Testing
import Wire

/// Two computers with 3 MiB each, and models of six 1 MiB layers that the desk stores.
@Suite struct FleetReportTests {
    var fleet = FleetSnapshot()
    let big = Self.copy(1, "big")
    let other = Self.copy(2, "other")

    static func copy(_ number: UInt8, _ name: String) -> ModelCopy {
        let digest = Digest(Bytes32(Array(repeating: number, count: 32)))
        var copy = ModelCopy(of: digest, name: name, hasPiece: Array(repeating: true, count: 7))
        copy.layersByteCount = 6 << 20
        return copy
    }

    init() {
        for (number, name) in ["desk", "laptop"].enumerated() {
            var inventory = Inventory(
                of: NodeID(Bytes32(Array(repeating: UInt8(number), count: 32))))
            (inventory.name, inventory.copies) = (name, number == 0 ? [big, other] : [])
            var state = NodeState(id: inventory.node, sequence: 1)
            (state.presence, state.memoryMebibytes) = (.idle, 3)
            fleet.members.append(.init(inventory, state: state))
        }
    }

    var states: [String] {
        FleetReport(fleet).models.map { $0.obstacle?.reason ?? $0.state.rawValue }
    }

    @Test mutating func `a model that another has replaced can run, unless that one is pinned`() {
        fleet.held = [big]
        #expect(states == ["loaded", "not loaded"])
        fleet.pinned = [big.model]
        #expect(states == ["pinned", "the memory is pinned for big"])
    }

    mutating func sleep(_ index: Int, memoryMebibytes: UInt64 = 3) {
        fleet.members[index].state = nil
        fleet.members[index].inventory.wakeMemoryMebibytes = memoryMebibytes
        fleet.members[index].inventory.wakeTarget = WakeTarget(
            macAddress: [2, 0, 0, 0, 0, UInt8(index)], host: PeerAddress(192, 0, 2, 7, port: 0))
    }

    @Test(arguments: [(0, "waking desk"), (1, "waking laptop")])
    mutating func `a model is available if waking brings its pieces or its memory`(
        index: Int, notice: String
    ) {
        sleep(index)
        let model = FleetReport(fleet).models[0]
        #expect(model.state == .notLoaded && !model.isFault && model.sleepers?.notice == notice)
    }

    @Test mutating func `only the computers that a model needs are woken`() {
        sleep(0)
        sleep(1)
        #expect(FleetReport(fleet).models[0].sleepers?.names == "desk and laptop")
        sleep(0, memoryMebibytes: 6)
        #expect(FleetReport(fleet).models[0].sleepers?.names == "desk")
    }

    @Test mutating func `nobody is woken for a model that would not run anyway`() {
        sleep(1, memoryMebibytes: 2)
        #expect(FleetReport(fleet).models.allSatisfy { $0.sleepers == nil && $0.isFault })
        sleep(1)
        fleet.members[0].state = nil
        #expect(FleetReport(fleet).models.allSatisfy { $0.sleepers == nil && $0.isFault })
    }

    @Test mutating func `a model goes by the repository that any computer got it from`() {
        var pulled = big
        pulled.origin = "owner/big-gguf"
        fleet.members[1].inventory.copies = [pulled]
        for word in ["Owner/Big-GGUF", "hf.co/owner/big-gguf:latest"] {
            #expect(FleetReport(fleet).models(meantBy: word).map(\.about.name) == ["big"])
        }
        for word in ["other/big-gguf", "owner/big-gguf:Q8_0", ""] {
            #expect(FleetReport(fleet).models(meantBy: word).isEmpty)
        }
        for index in 0...1 { fleet.members[index].state = nil }
        #expect(FleetReport(fleet).models[0].obstacle?.remedy == "Turn on desk or laptop.")
    }

    @Test mutating func `an earlier version is listed while the policy serves it`() {
        var old = Self.copy(3, "big")
        old.isSuperseded = true
        fleet.members[0].inventory.copies = [big, old]
        fleet.held = [old]
        #expect(FleetReport(fleet).models.map(\.about.model) == [big.model])
        fleet.offered = [old.model]
        #expect(FleetReport(fleet).models.map(\.about.model) == [big.model, old.model])
        #expect(states == ["not loaded", "loaded"])
    }

    @Test func `a partial copy is not called lost while no node responds`() {
        var part = big
        part.hasPiece[3] = false
        #expect(FleetReport(here: .init(copies: [part])).models[0].obstacle == .unknown)
    }

    @Test mutating func `the reason names the computer that is away`() {
        fleet.members[1].state?.presence = .paused
        #expect(states[0] == "laptop is paused; needs 3.0 MiB more memory")
        fleet.members[0].state = nil
        #expect(states[0] == "stored on desk, which is offline")
        #expect(
            FleetReport(fleet, here: .init(copies: [big], memoryByteCount: 6 << 20)).models[0].state
                == .notLoaded)
    }

    @Test(arguments: [(true, "needs 3.0 MiB more memory"), (false, nil)] as [(Bool, String?)])
    mutating func `a node that follows the free memory speaks for its computer`(
        hasLiveBudget: Bool, reason: String?
    ) {
        fleet.members.removeLast()
        var here = FleetReport.Client(copies: [big], memoryByteCount: 6 << 20)
        here.node = RunningNode(
            address: PeerAddress(127, 0, 0, 1, port: 1), processID: 1, swarm: .public,
            id: fleet.members[0].inventory.node)
        here.node?.hasLiveBudget = hasLiveBudget
        #expect(FleetReport(fleet, here: here).models[0].obstacle?.reason == reason)
    }

    @Test func `without a node, only the layers that don't fit are missing`() {
        let report = FleetReport(here: .init(copies: [big], memoryByteCount: 4 << 20))
        #expect(report.models[0].obstacle?.reason == "needs 2.0 MiB more memory")
    }

    @Test
    mutating func `the pieces of several computers add up, and a bare manifest is not listed`() {
        fleet.members[0].inventory.copies[0].hasPiece[3] = false
        fleet.members[0].inventory.copies[1].hasPiece = Array(repeating: false, count: 7)
        #expect(states == ["parts of it are on none of your computers"])
        var part = big
        (part.hasPiece, part.fetchedByteCount, part.wantedByteCount) = (
            (0...6).map { $0 == 3 }, 1 << 20, 4 << 20
        )
        fleet.members[1].inventory.copies = [part]
        #expect(states == ["not loaded"])
        #expect(fleet.progress(of: big.model) == "laptop 25% of 4.0 MiB")
    }

    @Test mutating func `a paused computer is not blamed if it would not be enough`() {
        fleet.members[1].state?.presence = .paused
        fleet.members[1].state?.memoryMebibytes = 2
        #expect(states[0] == "needs 1.0 MiB more memory")
    }

    @Test mutating func `a computer that has memory but can't store its layers is named`() {
        fleet.members[1].inventory.takenAt = 1
        fleet.members[1].inventory.freeByteCount = 2 << 20
        #expect(states[0] == "it needs laptop, whose disk is full")
        // It would evict that copy.
        var spare = other
        spare.storedByteCount = 1 << 20
        fleet.members[1].inventory.copies = [spare]
        #expect(states[0] == "not loaded")
        fleet.members[1].inventory.isWritable = false
        #expect(states == ["it needs laptop, whose model store can't be written", "not loaded"])
    }

    @Test mutating func `a finding that is meant to be shared has no names`() throws {
        fleet.members[0].inventory.copies[0].origin = "owner/big"
        fleet.members[0].inventory.copies[0].hasPiece[3] = false
        fleet.members[1].state = nil
        let report = FleetReport(fleet)
        let naming = Naming(hidingNamesIn: report)
        let lines = report.models.compactMap { $0.finding(naming) }.map {
            "\($0.title): \($0.text)"
        }
        #expect(lines.count == 2 && lines[1].contains("Turn on computer 2."), "\(lines)")
        #expect(!lines.joined().contains(#/desk|laptop|big|other|owner/#), "\(lines)")
        #expect(naming.legend(for: "Turn on computer 1.") == ["computer 1 is desk"])
    }

    @Test mutating func `a lost piece is a fault, unless the model is a leftover`() {
        fleet.members[0].inventory.copies[0].isImported = true
        for index in 0...1 { fleet.members[0].inventory.copies[index].hasPiece[3] = false }
        #expect(FleetReport(fleet).models.map(\.isFault) == [true, false])
        fleet.isPrivate = true
        #expect(FleetReport(fleet).models.map(\.isFault) == [true, true])
    }

    @Test mutating func `a copy's time left follows its rate, and stands still with it`() {
        var (part, forecast, lines) = (big, CopyForecast(), [String?]())
        for (second, mebibytes) in [(0, 1), (10, 2), (60, 2)] {
            (part.fetchedByteCount, part.wantedByteCount) = (UInt64(mebibytes) << 20, 4 << 20)
            fleet.members[1].inventory.copies = [part]
            let now = Instant.origin + .seconds(second)
            lines.append(forecast.progress(of: big.model, in: fleet, at: now))
        }
        let half = "laptop 50% of 4.0 MiB, 20 s left"
        #expect(lines == ["laptop 25% of 4.0 MiB", half, half])
    }
}
