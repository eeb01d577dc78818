import Primitives
import Sandbox
import Tasks

/// What a task's profile makes of its description: the guest's seed and the time on its clock.
extension WebAssemblyTask {
    /// The request that runs a task's compiled module in the sandbox.
    func request(code: [UInt8]) -> SandboxRequest {
        var request = SandboxRequest(code: code, profile: profile.rawValue)
        (request.arguments, request.variables) = (["job"] + arguments, variables)
        request.input = input?.bytes ?? []
        request.sharedFiles = sharedFiles?.bytes ?? []
        (request.ownFiles, request.keepsOwnFiles) = (ownFiles?.bytes ?? [], keepsOwnFiles)
        request.fuel = limits.fuel
        request.memoryByteCount = limits.memoryByteCount
        request.outputByteCount = limits.outputByteCount
        request.seed = seed.bytes
        let fraction = request.seed.prefix(8).reversed().reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        request.startTime = startSecond * 1_000_000_000 + fraction % 1_000_000_000
        return request
    }

    /// Under wasm-2, raising a limit changes no random number.
    private var seed: Digest {
        var task = self
        if profile != .wasm1 {
            task.limits = .init(fuel: 0, memoryByteCount: 0, outputByteCount: 0)
        }
        return task.encoded.description.id
    }

    /// A second from the year 2000 on that no other of a billion indexes has. Neighbors are far
    /// apart, because similar seeds give `rand` similar first numbers.
    private var startSecond: UInt64 {
        var second = index
        for factor: UInt64 in [0x2545_F491, 0x1B87_3593] {
            second = (second &* factor) & (1 << 30 - 1)
            second ^= second >> 15
        }
        return 946_684_800 + second
    }
}
