import Devices
import Foundation
import Platform
import Primitives
import Tensors
import TestProcesses
import Testing

/// Tests of a device whose own memory holds weights in place of RAM.
@Suite(.serialized, .device) struct DeviceCapacityTests: DeviceSuite {
    /// A device with 64 MiB. It is an accelerator, because a GPU gets a much longer self-test.
    private func card(_ hooks: [String: String] = [:]) throws -> MockDriver {
        var hooks = hooks
        hooks["GetDeviceInfo"] = """
            ANSWER(CL_DEVICE_TYPE, cl_device_type, CL_DEVICE_TYPE_ACCELERATOR)
            ANSWER(CL_DEVICE_HOST_UNIFIED_MEMORY, cl_bool, 0)
            ANSWER(CL_DEVICE_GLOBAL_MEM_SIZE, cl_ulong, 64 << 20)
            """
        return try MockDriver(hooks)
    }

    private func start(_ driver: MockDriver) throws -> Device {
        try Device(
            try #require(DeviceListing(program: driver.program).devices.first), byteLimit: 1 << 30,
            takesAll: false, beside: .detected, pool: SerialFor()
        ) { _ in }
    }

    /// Writes and maps a matrix of 16 KiB, too small for any device to beat the CPU.
    private func mappedMatrix(at path: String) throws -> PanelMatrix {
        let matrix = PanelMatrix.random(.float16, outputCount: 32, inputCount: 256)
        try Files.write(matrix.bytes.bytes(in: matrix.byteRange), to: path, isDurable: false)
        let mapping = try MappedFile(try File(path, O_RDONLY))
        let file = try #require(mapping)
        guard let base = unsafe file.bytes.baseAddress else { preconditionFailure("it is empty") }
        // The weights retain the mapping.
        let bytes = unsafe WeightBytes(owner: file, base: base, byteCount: file.bytes.count)
        return matrix.moved(to: bytes, by: 0)
    }

    private func residentKibibytes(of path: String) throws -> Int? {
        let run = try TestProcess.shell(
            #"grep -F -A 9 "$0" /proc/$1/smaps | grep '^Rss'"#, [path, "\(getpid())"])
        return Int(run.output.filter(\.isNumber))
    }

    @Test(arguments: [("CPU", "return *(cl_bool *)value = 0"), ("ACCELERATOR", "return -30")])
    func `a device that may share the RAM adds no capacity`(type: String, answer: String) throws {
        let driver = try MockDriver([
            "GetDeviceInfo": """
            ANSWER(CL_DEVICE_TYPE, cl_device_type, CL_DEVICE_TYPE_\(type))
            if (what == CL_DEVICE_HOST_UNIFIED_MEMORY) \(answer)
            """
        ])
        #expect(try start(driver).capacity == nil)
    }

    @Test func `weights on a card leave the RAM, also while the CPU stands in for it`() throws {
        let driver = try card()
        let place = try TemporaryDirectory(prefix: "bored-card")
        let device = try start(driver)
        let paths = [place.path + "/first", place.path + "/second"]
        let matrices = try paths.map(mappedMatrix)
        let expected = matrices.map { product($0, on: nil) }
        #expect(try paths.map(residentKibibytes) == [16, 16])
        device.rely(forByteCount: 32 << 10)
        #expect(matrices.map { product($0, on: device) } == expected)
        #expect(try paths.map(residentKibibytes) == [0, 0])
        kill(try #require(device.processID), SIGKILL)
        #expect(matrices.map { product($0, on: device) } == expected)
        #expect(try paths.map(residentKibibytes) == [0, 16])
    }

    @Test func `capacity follows the card's memory and outlasts only a short outage`() throws {
        let driver = try card()
        let device = try start(driver)
        #expect(device.capacity == 56 << 20)
        device.limitMemory(to: 8 << 20)
        #expect(device.capacity == 7 << 20)
        let killedAt = SystemClock.now()
        kill(try #require(device.processID), SIGKILL)
        for (soon, later) in [(7 << 20, 0), (56 << 20, 56 << 20)] {
            try eventually(within: .seconds(60)) {
                device.rely(forByteCount: 1)
                return device.capacity(at: SystemClock.now() + .minutes(1)) == later
            }
            #expect(device.capacity(at: killedAt) == soon)
        }
    }

    @Test func `a node with a card serves a model that exceeds its RAM budget`() throws {
        let (driver, mesh) = (try card(), try ProcessMesh(named: "card"))
        try mesh.start(0, program: driver.program, ["--memory", "100K", "--device", "0"])
        try mesh.wait(for: " ready ", in: 0, within: .seconds(90))
        let answer = try mesh.prompt("Hi", through: try mesh.address(0), ["--seed", "7"])
        #expect(answer.code == 0, "\(answer.output)")
        #expect(answer.field("ids") == (try mesh.prompt("Hi", ["--seed", "7"])).field("ids"))
    }

    @Test func `experts leave room on a card that has less free memory than its limit`() throws {
        let driver = try card([
            "CreateBuffer":
                "static int n; if (size == 64 * 77 && ++n > 8) return *status = -4, NULL"
        ])
        let device = try start(driver)
        let experts = (0..<10).map { _ in
            var matrix = PanelMatrix.random(.float16, outputCount: 32, inputCount: 77)
            matrix.isRouted = true
            return [matrix]
        }
        device.rely(forByteCount: 1)
        device.preload(experts: experts, usedCount: 1, pool: SerialFor())
        #expect(device.byteCount == 7 * 64 * 77 && device.capacity == device.byteCount)
    }
}
