import Sensors
import TestHost
import Testing

struct GPUReadingTests {
    private let machine = FakeMachine()

    /// Adds an AMD GPU whose VRAM is full, and which can reach 16 GiB of main memory.
    private func addCard(_ number: Int, vramByteCount: Int, isIntegrated: Bool) {
        let device = "sys/class/drm/card\(number)/device/"
        let sizes = [
            "vram_total": vramByteCount, "vram_used": vramByteCount, "gtt_total": 16 << 30,
            "gtt_used": 1 << 30,
        ]
        for (name, size) in sizes { machine.write("\(size)\n", to: device + "mem_info_" + name) }
        if isIntegrated { machine.write("vddnb\n", to: device + "hwmon/hwmon2/in1_label") }
    }

    @Test func `an integrated GPU's memory includes its share of main memory`() {
        addCard(0, vramByteCount: 512 << 20, isIntegrated: true)
        let reading = GPUReading(root: machine.root)
        #expect(reading?.byteCount == (16 << 30) + (512 << 20))
        #expect(reading?.freeByteCount == 15 << 30 && reading?.isIntegrated == true)
    }

    @Test(arguments: [0, 1])
    func `a discrete GPU's memory counts before an integrated one's`(number: Int) {
        addCard(number, vramByteCount: 8 << 30, isIntegrated: false)
        addCard(1 - number, vramByteCount: 512 << 20, isIntegrated: true)
        let reading = GPUReading(root: machine.root)
        #expect(reading?.byteCount == 8 << 30 && reading?.freeByteCount == 0)
    }
}
