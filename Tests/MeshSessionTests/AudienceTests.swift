import MeshSession
import Primitives
import Testing

/// Tests the rule that decides whether the user's data may leave the computer.
struct AudienceTests {
    private static let friend = NodeID(Bytes32([UInt8](repeating: 1, count: 32)))
    private static let local = NodeID(Bytes32([UInt8](repeating: 2, count: 32)))

    /// The audiences of a prompt that this computer can run, of one that it can't, of the private
    /// layers, and of a task such as an embedding, a tile, a training step or a job.
    private func audiences(
        isAlone: Bool = false, hasChosenMesh: Bool, _ layers: PrivateLayerCount
    ) -> [Audience] {
        let choices = Audience.Choices(
            isAlone: isAlone, hasChosenMesh: hasChosenMesh, privateLayerCount: layers,
            trustedNodes: [Self.friend])
        return [.prompt(canRunHere: true), .prompt(canRunHere: false), .privateLayers, .task].map {
            Audience(of: $0, given: choices)
        }
    }

    @Test func `each choice of the user gives each kind of data its audience`() {
        let (here, named) = (Audience.thisComputer, Audience.nodes([Self.friend]))
        let table: [(hasChosenMesh: Bool, layers: PrivateLayerCount, expected: [Audience])] = [
            (false, .none, [here, .mesh, here, here]),
            (false, .local(2), [here, .mesh, here, here]),
            (false, .fitting, [here, .mesh, here, here]),
            (false, .trusted(2), [here, .mesh, named, here]),
            (true, .none, [.mesh, .mesh, here, .mesh]),
            (true, .local(2), [.mesh, .mesh, here, here]),
            (true, .fitting, [.mesh, .mesh, here, here]),
            (true, .trusted(2), [.mesh, .mesh, named, here]),
        ]
        for row in table {
            #expect(audiences(hasChosenMesh: row.hasChosenMesh, row.layers) == row.expected)
            let alone = audiences(isAlone: true, hasChosenMesh: row.hasChosenMesh, row.layers)
            #expect(alone == [here, here, here, here])
        }
    }

    @Test func `the local node belongs to every audience`() {
        #expect(Audience.thisComputer.peers(localNode: nil) == [])
        #expect(Audience.thisComputer.peers(localNode: Self.local) == [Self.local])
        let named = Audience.nodes([Self.friend]).peers(localNode: Self.local)
        #expect(named == [Self.local, Self.friend])
        #expect(Audience.mesh.peers(localNode: Self.local) == nil)
    }
}
