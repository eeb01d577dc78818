import Devices
import Foundation
import Platform
import Primitives
import Sensors
import Tensors
import TestProcesses
import Testing

/// Tests of GPU monitoring, with sensors simulated by files and a fake library.
extension DeviceTests {
    private func tell(_ values: [String: Int], below root: String) throws {
        let folder = root + "/sys/class/drm/card0/device/"
        try FileManager.default.createDirectory(
            atPath: folder + "hwmon/hwmon3", withIntermediateDirectories: true)
        for (name, value) in values {
            try "\(value)\n".write(toFile: folder + name, atomically: true, encoding: .utf8)
        }
    }

    @Test func `a card's load is its owner's only where it lasts while the device pauses`() throws {
        let place = try TemporaryDirectory(prefix: "bored-card")
        let device = try start()
        let watch = GPUMonitor(device, presence: PresenceSettings(root: place.path))
        let matrix = PanelMatrix.random(.q4K, outputCount: 64, inputCount: 256)
        func isWorking() -> Bool {
            let before = device.productCount
            _ = product(matrix, on: device)
            return device.productCount > before
        }
        try tell(["gpu_busy_percent": 90, "hwmon/hwmon3/temp1_input": 71_000], below: place.path)
        #expect(isWorking())
        let worked = SystemClock.now()
        var reading = watch.read(at: worked - .seconds(22))
        #expect(reading?.celsius == 71 && reading?.loadPercent == nil && isWorking())
        reading = watch.read(at: worked - .seconds(1))
        #expect(reading?.loadPercent == nil && !isWorking(), "it was busy for too long")
        // A game keeps running after the device has stopped.
        reading = watch.read(at: worked + .seconds(100))
        #expect(reading?.loadPercent == 90 && !isWorking())
        try tell(["gpu_busy_percent": 3], below: place.path)
        reading = watch.read(at: worked + .seconds(101))
        #expect(reading?.loadPercent == 3 && isWorking())
    }

    @Test func `a device gives memory back when its card is nearly full`() throws {
        let place = try TemporaryDirectory(prefix: "bored-card")
        let device = try start()
        let watch = GPUMonitor(device, presence: PresenceSettings(root: place.path))
        let matrices = (0..<4).map {
            PanelMatrix.random(.float16, outputCount: 125 + $0, inputCount: 256)
        }
        func use() -> Int {
            for matrix in matrices { _ = product(matrix, on: device) }
            return device.byteCount >> 16
        }
        let now = SystemClock.now() + .minutes(1)
        #expect(use() == 4)
        try tell(
            ["mem_info_vram_total": 1 << 20, "mem_info_vram_used": 1 << 20], below: place.path)
        _ = watch.read(at: now)
        #expect(device.byteCount >> 16 == 2 && use() == 2)
        try tell(["mem_info_vram_used": 1 << 18], below: place.path)
        _ = watch.read(at: now + .minutes(2))
        #expect(use() == 4)
    }

    @Test func `a node rests while NVIDIA's library tells of a film and a hot card`() throws {
        let place = try TemporaryDirectory(prefix: "bored-card")
        let mesh = try ProcessMesh(named: "nvml")
        let source = """
            typedef unsigned u;
            int nvmlInit_v2(void) { return 0; }
            int nvmlDeviceGetCount_v2(u *count) { *count = 1; return 0; }
            int nvmlDeviceGetHandleByIndex_v2(u index, void **card) { *card = 0; return 0; }
            int nvmlDeviceGetUtilizationRates(void *c, u *rates) { rates[0] = 4; return 0; }
            int nvmlDeviceGetDecoderUtilization(void *c, u *rate, u *t) { *rate = 9; return 0; }
            int nvmlDeviceGetTemperature(void *c, int sensor, u *t) { *t = 91; return 0; }
            int nvmlDeviceGetMemoryInfo(void *c, void *sizes) { return 3; }
            """
        try source.write(toFile: place.path + "/nvml.c", atomically: true, encoding: .utf8)
        let compile = ["clang", "-shared", "-o", place.path + "/libnvidia-ml.so.1"]
        try #require(
            try TestProcess.run("/usr/bin/env", compile + [place.path + "/nvml.c"]).code == 0)
        let words = [
            "LD_LIBRARY_PATH=" + place.path, mesh.program, "node", "--device", "0", "--listen",
            "127.0.0.1:0", "--swarm", mesh.swarm, "--data", mesh.data(0),
        ]
        let node = try TestProcess("/usr/bin/env", words)
        defer { node.stop() }
        var output = ""
        try node.wait(within: .seconds(120)) {
            output = try mesh.run(["presence", "--data", mesh.data(0)]).output
            return output.contains("NVML")
        }
        #expect(output.contains("too warm") && output.contains("91 C"), "\(output)")
        #expect(output.split(separator: "\n").contains { $0.contains(/card's load +100 %/) })
    }
}
