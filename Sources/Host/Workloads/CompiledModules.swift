import Platform
import Primitives
import Sandbox
import Synchronization
import Tasks

/// The machine code of the modules that have run lately, so that a job's module is compiled once.
///
/// The code is not trusted. Only a sandbox loads it, and only for the module that it came from.
final class CompiledModules: Sendable {
    /// The compiler's replies, the one used last at the end. Nil while a task is compiling.
    private let entries = Mutex<[(program: TaskProgram, reply: SandboxReply?)]>([])
    private let changes = Wakeup()

    /// Returns the compiler's reply for a module. If another task is compiling it, this one waits,
    /// and takes over should the other fail or be stopped.
    func reply(
        for program: TaskProgram, control: TaskControl,
        compile: () throws(SandboxFailure) -> SandboxReply
    ) throws(SandboxFailure) -> SandboxReply {
        var (found, isOwnTurn) = (SandboxReply?.none, false)
        while found == nil, !isOwnTurn {
            guard control.order != .stop else { throw .stopped }
            changes.wait(until: SystemClock.now() + .milliseconds(20)) {
                if found == nil, !isOwnTurn { (found, isOwnTurn) = claim(program) }
                return found != nil || isOwnTurn
            }
        }
        if let found { return found }
        defer { store(found, for: program) }
        let reply = try compile()
        found = reply
        return reply
    }

    private func claim(_ program: TaskProgram) -> (SandboxReply?, isOwnTurn: Bool) {
        entries.withLock { entries in
            let index = entries.firstIndex { $0.program == program }
            let entry = index.map { entries.remove(at: $0) } ?? (program: program, reply: nil)
            entries.append(entry)
            return (entry.reply, index == nil)
        }
    }

    private func store(_ reply: SandboxReply?, for program: TaskProgram) {
        entries.withLock { entries in
            entries.removeAll { $0.program == program }
            guard let reply else { return }
            var byteCount = entries.reduce(reply.output.count) {
                $0 + ($1.reply?.output.count ?? 0)
            }
            while entries.count >= Limits.compiledModules.count
                || byteCount > Limits.compiledModules.byteCount,
                let oldest = entries.firstIndex(where: { $0.reply != nil })
            {
                byteCount -= entries.remove(at: oldest).reply?.output.count ?? 0
            }
            entries.append((program, reply))
        }
        changes.signal()
    }

    func removeAll() { entries.withLock { $0.removeAll { $0.reply != nil } } }
}
