import Devices
import Foundation
import Platform
import Primitives
import Synchronization
import Tensors
import TestProcesses
import Testing

/// Tests of drivers that hang, crash or return garbage, and of what they report about a device.
@Suite(.serialized, .device) struct DriverFaultTests: DeviceSuite {
    /// The warnings that a device has given.
    private final class Warnings: Sendable {
        let lines = Mutex<[String]>([])
    }

    private func start(
        _ driver: MockDriver, patience: Interval? = nil, warnings: Warnings = Warnings()
    ) throws -> Device {
        try Device(
            try #require(DeviceListing(program: driver.program).devices.first), byteLimit: 1 << 30,
            takesAll: true, beside: .detected, pool: SerialFor(), patience: patience
        ) { line in warnings.lines.withLock { $0.append(line) } }
    }

    @Test(arguments: [
        ("HANG", "is not responding"), ("CRASH", "crashed"),
        ("return -6", "returned OpenCL error -6"),
    ])
    func `a driver that fails to list its devices is given up, with the reason`(
        hook: String, reason: String
    ) throws {
        let drivers = try [
            MockDriver(["GetPlatformIDs": hook]), MockDriver(["GetDeviceIDs": hook]),
        ]
        for driver in drivers {
            let listing = DeviceListing(
                program: driver.program, patience: hook == "HANG" ? .milliseconds(500) : nil)
            #expect(listing.devices.isEmpty)
            #expect(listing.fault?.description == reason + " while listing its devices")
        }
    }

    @Test(arguments: ["auto", "0"])
    func `a node starts without a driver that crashes when loaded, and says why`(word: String)
        throws
    {
        let driver = try MockDriver(onLoad: "prctl(PR_SET_DUMPABLE, 0); raise(SIGSEGV)")
        let mesh = try ProcessMesh(named: "driver")
        let (log, isReady) = try driver.run(
            [
                "node", "--device", word, "--listen", "127.0.0.1:0", "--swarm", mesh.swarm, "--run",
                "always", "--no-port-mapping", "--no-local-discovery", "--data", mesh.data(0),
            ], until: " ready ")
        #expect(
            isReady && log.contains("no GPU is used because an OpenCL driver crashed"), "\(log)")
        let (output, hasEnded) = try driver.run(["devices"])
        #expect(hasEnded && output.contains("An OpenCL driver crashed"), "\(output)")
    }

    @Test func `auto says so when no driver has a GPU`() throws {
        let driver = try MockDriver(["GetPlatformIDs": "return -1001"])
        let mesh = try ProcessMesh(named: "driver")
        let (output, isWell) = try driver.run([
            "prompt", "Hi", "--alone", "--max-tokens", "1", "--device", "auto", "--data",
            mesh.clientData,
        ])
        #expect(isWell && output.contains("no GPU is used because none was found"), "\(output)")
    }

    @Test func `garbage in a device's description harms nothing`() throws {
        func driver(deviceCount: Int) throws -> MockDriver {
            try MockDriver([
                "GetDeviceIDs":
                    "memset(list, 1, limit * sizeof *list); return *count = \(deviceCount), 0",
                "GetDeviceInfo": "memset(value, 0xFF, size); return 0",
            ])
        }
        let endless = try driver(deviceCount: -1)
        #expect(DeviceListing(program: endless.program).devices.count == 16)
        let (output, hasEnded) = try driver(deviceCount: 1).run(["devices"])
        #expect(hasEnded && output.contains("not used: it crashed"), "\(output)")
    }

    @Test(arguments: [
        ("BuildProgram", "HANG", "is not responding while compiling its kernels"),
        ("BuildProgram", "CRASH", "crashed while compiling its kernels"),
        ("BuildProgram", "return -11", "returned OpenCL error -11 while compiling its kernels"),
        ("GetDeviceInfo", "return -30", "reports no memory"),
        (
            "CreateBuffer", "*status = -4; return 0",
            "could not allocate memory during its self-test"
        ),
        ("Finish", "CRASH", "crashed during its self-test"),
        ("Finish", "return -5", "could not allocate memory during its self-test"),
        ("CreateKernel", #"if (!strcmp(name, "score")) name = "scale""#, "is not bit-identical"),
        (
            "CreateKernel", #"if (!strcmp(name, "multiply_0_8")) name = "multiply_0_1""#,
            "is not bit-identical to the CPU with F16 weights"
        ),
    ])
    func `a driver that fails while it starts is not used, with the reason`(
        function: String, hook: String, reason: String
    ) throws {
        let (driver, warnings) = (try MockDriver([function: hook]), Warnings())
        let error = #expect(throws: DeviceError.self) {
            try start(
                driver, patience: hook == "HANG" ? .milliseconds(500) : nil, warnings: warnings)
        }
        #expect(error?.description.hasPrefix(reason) == true, "\(String(describing: error))")
        #expect(warnings.lines.withLock { $0.isEmpty })
    }

    @Test(arguments: ["return *status = -46, NULL", "CRASH", #"name = "multiply_4_1""#])
    func `a format is tested at its first use, and stays on the CPU if it fails`(hook: String)
        throws
    {
        let driver = try MockDriver(["CreateKernel": #"if (!strcmp(name, "multiply_4_8")) "# + hook]
        )
        let warnings = Warnings()
        let device = try start(driver, warnings: warnings)
        #expect(warnings.lines.withLock { $0.isEmpty })
        let matrix = PanelMatrix.random(.q5K, outputCount: 64, inputCount: 256)
        for _ in 0..<2 { #expect(product(matrix, on: device) == product(matrix, on: nil)) }
        let lines = warnings.lines.withLock { $0.filter { $0.hasPrefix("Q5_K weights stay on") } }
        #expect(device.productCount == 0 && device.byteCount == 0 && lines.count == 1)
        let other = PanelMatrix.random(.q4K, outputCount: 64, inputCount: 256)
        try eventually(within: .seconds(60)) {
            #expect(product(other, on: device) == product(other, on: nil))
            return device.productCount > 0
        }
        #expect(device.productCount == 1)
    }

    @Test func `a worker that is stuck in its driver ends with its parent`() throws {
        let place = try TemporaryDirectory(prefix: "bored-driver")
        let path = place.path + "/lock"
        // The worker holds a lock for as long as it lives.
        let driver = try MockDriver(
            onLoad: #"lockf(fileno(fopen("\#(path)", "w")), F_LOCK, 0); HANG"#)
        let parent = try TestProcess(driver.program, ["devices"])
        func isLocked() -> Bool? {
            FileHandle(forUpdatingAtPath: path).map { lockf($0.fileDescriptor, F_TEST, 0) != 0 }
        }
        try eventually { isLocked() == true }
        parent.kill()
        try eventually { isLocked() == false }
    }

    @Test func `auto prefers a discrete GPU to an integrated one that reports more memory`() throws
    {
        let driver = try MockDriver([
            "GetDeviceIDs": """
            for (long n = 0; n < 4; n++) list[n] = (cl_device_id)(n + 1);
            static cl_platform_id first;
            if (!first) first = p;
            return *count = p == first ? 4 : 0, 0
            """,
            "GetDeviceInfo": """
            long n = (long)d - 1, gigabytes[] = {64, 15, 8, 12};
            ANSWER(CL_DEVICE_TYPE, cl_device_type, n ? CL_DEVICE_TYPE_GPU : CL_DEVICE_TYPE_CPU)
            ANSWER(CL_DEVICE_HOST_UNIFIED_MEMORY, cl_bool, n < 2)
            ANSWER(CL_DEVICE_GLOBAL_MEM_SIZE, cl_ulong, gigabytes[n] << 30)
            return -30
            """,
        ])
        let listing = DeviceListing(program: driver.program)
        #expect(listing.fault == nil && listing.candidates(for: "auto").map(\.number) == [3, 2, 1])
        #expect(listing.candidates(for: "1").map(\.name) == ["unnamed device"])
    }

    @Test func `a matrix above the buffer size limit leaves the memory usable for others`() throws {
        let driver = try MockDriver([
            "GetDeviceInfo": """
            ANSWER(CL_DEVICE_MAX_MEM_ALLOC_SIZE, cl_ulong, 16 << 20)
            ANSWER(CL_DEVICE_TYPE, cl_device_type, CL_DEVICE_TYPE_CPU)
            """,
            "CreateBuffer": "if (size > 16 << 20) return *status = CL_INVALID_BUFFER_SIZE, NULL",
        ])
        let device = try start(driver)
        let large = PanelMatrix(
            bytes: WeightBytes(copying: [UInt8](repeating: 1, count: 17 << 20)), byteOffset: 0,
            outputCount: 17 << 9, inputCount: 1_024)
        for matrix in [large, .random(.float16, outputCount: 64, inputCount: 256)] {
            _ = product(matrix, rowCount: 1, on: device)
        }
        #expect(device.productCount == 1)
    }

    /// The mock rejects both variants for AMD, crashes on the portable one, and
    /// supplies the function of the Khronos extension.
    @Test func `the first integer dot product that compiles is used`() throws {
        let driver = try MockDriver([
            "GetDeviceInfo": """
            if (what == CL_DEVICE_EXTENSIONS)
                return strcpy(value, "cl_amd_device_attribute_query cl_khr_integer_dot_product"), 0
            """,
            "CreateProgramWithSource": #"""
            const char *all[] = {
                "#define BYTE(w, k) ((int)((w) << (24 - 8 * k)) >> 24)\n"
                "#define TERM(u, v, k) BYTE(u, k) * BYTE(v, k)\n"
                "#define dot_4x8packed_ss_int(u, v) "
                "(TERM(u, v, 0) + TERM(u, v, 1) + TERM(u, v, 2) + TERM(u, v, 3))\n",
                texts[0], texts[1]};
            if (strstr(texts[1], "DOT_KHRONOS")) texts = all, count = 3
            """#,
            "BuildProgram": """
            if (strstr(options, "DOT_AMD")) return -11;
            if (strstr(options, "FORMAT") && !strstr(options, "DOT_KHRONOS")) CRASH
            """,
        ])
        let device = try start(driver)
        let matrix = PanelMatrix.random(.q8, outputCount: 64, inputCount: 256)
        #expect(product(matrix, on: device) == product(matrix, on: nil) && device.productCount == 1)
    }
}
