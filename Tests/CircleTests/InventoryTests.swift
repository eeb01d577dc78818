import Circle
import Primitives
import Testing

@Suite struct InventoryTests {
    let model = Digest(Bytes32(Array(repeating: 9, count: 32)))

    func inventory(of number: UInt8 = 1, stamp: UInt64?) -> Inventory {
        var inventory = Inventory(of: NodeID(Bytes32(Array(repeating: number, count: 32))))
        var copy = ModelCopy(of: model, name: "model", hasPiece: [true, true])
        (copy.stamp, copy.isDeletable) = (stamp ?? 0, true)
        inventory.copies = stamp == nil ? [] : [copy]
        return inventory
    }

    @Test(arguments: [nil, 6] as [UInt64?])
    func `a deletion outlasts a restart, until the copy is gone or has been replaced`(
        later: UInt64?
    ) throws {
        var table = InventoryTable()
        _ = table.update(inventory(stamp: 5), isFirstHand: true)
        let deletion = Deletion(of: model, on: table.inventories[0].node, stamp: 5)
        table.keep(deletion)
        table = try InventoryTable(decoding: table.encoded)
        #expect(table.inventories == [inventory(stamp: nil)])
        #expect(table.update(inventory(stamp: 5), isFirstHand: true) == [deletion])
        #expect(table.update(inventory(stamp: later), isFirstHand: true) == [])
        #expect(table.inventories == [inventory(stamp: later)])
    }

    @Test func `a former member's only copy is remembered until it is back or given up`() throws {
        let gone = inventory(stamp: 5)
        var table = InventoryTable()
        _ = table.update(gone, isFirstHand: true)
        var covered = table
        #expect(covered.noteDepartures(own: gone.copies) { _ in true } == [gone.node])
        #expect(covered.inventories.isEmpty && covered.departed.isEmpty)
        #expect(table.noteDepartures(own: []) { _ in true } == [gone.node])
        table = try InventoryTable(decoding: table.encoded)
        #expect(table.inventories.isEmpty && table.departed.flatMap(\.copies) == gone.copies)
        var pulled = table
        _ = pulled.noteDepartures(own: gone.copies) { _ in true }
        #expect(pulled.departed.flatMap(\.copies).isEmpty)
        table.keep(Deletion(of: model, on: gone.node, stamp: 5))
        _ = table.noteDepartures(own: []) { _ in true }
        #expect(table.departed.flatMap(\.copies).isEmpty)
        // It comes back with its copy.
        #expect(table.update(gone, isFirstHand: true).isEmpty && table.inventories == [gone])
    }

    @Test(arguments: [[false, true], [false, false], [true, false]])
    func `a part of a model is a loss only if the others have the rest`(rest: [Bool]) {
        var (table, gone) = (InventoryTable(), inventory(stamp: 5))
        gone.copies[0].hasPiece = [true, false]
        _ = table.update(gone, isFirstHand: true)
        _ = table.noteDepartures(own: [ModelCopy(of: model, name: "model", hasPiece: rest)]) { _ in
            true
        }
        #expect(table.departed.isEmpty == (rest != [false, true]))
    }

    @Test func `a computer that joins after a deletion keeps its copy`() {
        var table = InventoryTable()
        let newcomer = inventory(stamp: 5)
        for stamp in [0, 5] as [UInt64] {
            table.keep(Deletion(of: model, on: newcomer.node, stamp: stamp))
        }
        #expect(table.update(newcomer, isFirstHand: true) == [])
    }

    @Test func `the table is bounded, and forgets revoked and long absent computers`() {
        var table = InventoryTable()
        for number in 0..<100 as Range<UInt8> {
            _ = table.update(inventory(of: number, stamp: 5), isFirstHand: true)
        }
        let nodes = table.inventories.map(\.node)
        #expect(nodes.count == Limits.inventoryNodeCount)
        let revoked = table.review(
            atUnixSeconds: 86_400, isRunning: { $0 == nodes[0] }, isRevoked: { $0 == nodes[1] })
        #expect(revoked == [nodes[1]])
        _ = table.review(
            atUnixSeconds: Limits.inventoryLifetimeSeconds + 1, isRunning: { _ in false },
            isRevoked: { _ in false })
        #expect(table.inventories.map(\.node) == [nodes[0]])
    }
}
