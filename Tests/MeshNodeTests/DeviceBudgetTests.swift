import MeshNode
import Placement
import Primitives
import Simulation
import TestNetwork
import Testing

/// Two computers have RAM for two layers each, and the model has six.
struct DeviceBudgetTests {
    private let home = SmallFleet([2, 2])

    private func setGPU(layers: UInt64) {
        home.network.nodes[1].driver.deviceByteCount = layers * SmallFleet.layer
        home.network.act(1) { $0.setDeviceMemory(layers * SmallFleet.layer, at: $1, into: &$2) }
        home.network.run(for: .seconds(20))
    }

    @Test func `a layout uses a GPU's memory, and the layers go when the GPU does`() {
        setGPU(layers: 2)
        let client = home.addClient(isOwner: false)
        #expect(home.ask(client) == [0, 1] && home.loaded() == [2, 4, 0])
        #expect(home.network.nodes[1].node.overflowByteCount == 2 * SmallFleet.layer)
        home.leave(layers: 3, on: 1)
        #expect(home.loaded()[1] == 4)
        setGPU(layers: 0)
        #expect(home.loaded()[1] <= 2 && home.network.nodes[1].node.overflowByteCount == 0)
    }

    @Test func `tasks get none of a GPU's memory`() {
        setGPU(layers: 10)
        let spare = home.network.nodes[1].node.spareMemoryByteCount(for: home.models[0].digest)
        #expect(spare == 2 * SmallFleet.layer)
    }

    @Test func `a node that may use no RAM offers nothing`() {
        #expect(DeviceBudget(byteCount: 100).added(to: 0) == 0)
    }
}
