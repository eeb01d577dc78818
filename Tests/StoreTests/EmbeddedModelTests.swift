import TestHost
import Glibc
import Identity
import Platform
import Primitives
import Store
import Synchronization
import Testing

struct EmbeddedModelTests {
    private let scratch = Scratch()

    private final class Outcome: Sendable {
        let failure = Mutex<DataError?>(nil)
    }

    /// Simulates another process's first prompt on a thread.
    private func prompt(_ outcome: Outcome, in path: String) throws -> PlainThread {
        try PlainThread(name: "prompt") {
            do throws(DataError) {
                try EmbeddedModel.add(to: ModelStore(path: path), keys: .seeded(4))
            } catch {
                outcome.failure.withLock { $0 = error }
            }
        }
    }

    @Test func `an import waits for a short change to the store`() throws {
        let directory = try DataDirectory(scratch.path)
        let store = ModelStore(in: directory)
        _ = unsafe mkdir(store.path, 0o755)
        let file = unsafe open(store.path + "/lock", O_RDWR | O_CREAT | O_CLOEXEC, 0o644)
        #expect(flock(file, LOCK_EX | LOCK_NB) == 0)
        let thread = try PlainThread(name: "holder") {
            usleep(500_000)
            flock(file, LOCK_UN)
            close(file)
        }
        _ = try store.importModel(EmbeddedModel.checkpoint(), name: "own", keys: directory.keys())
        thread.join()
        #expect(store.models(matching: "own").count == 1)
    }

    @Test func `an import outwaits a process that takes the lock again and again`() throws {
        let store = ModelStore(in: try DataDirectory(scratch.path))
        _ = unsafe mkdir(store.path, 0o755)
        let file = unsafe open(store.path + "/lock", O_RDWR | O_CREAT | O_CLOEXEC, 0o644)
        let checkpoint = try EmbeddedModel.checkpoint()
        let isDone = Atomic(false)
        let thread = try PlainThread(name: "rival") {
            while !isDone.load(ordering: .relaxed) {
                flock(file, LOCK_EX | LOCK_NB)
                flock(file, LOCK_UN)
            }
            close(file)
        }
        let begun = (0..<40).count { _ in
            (try? PieceImport(checkpoint, name: "own", into: store)) != nil
        }
        isDone.store(true, ordering: .relaxed)
        thread.join()
        #expect(begun == 40)
    }

    @Test func `a first prompt waits until another import has ended`() throws {
        let path = scratch.path + "/models"
        let (store, outcome) = (ModelStore(path: path), Outcome())
        // An importing process holds a lock on this file.
        for folder in [scratch.path, path] { #expect(unsafe mkdir(folder, 0o755) == 0) }
        let file = unsafe open(path + "/lock", O_RDWR | O_CREAT | O_CLOEXEC, 0o644)
        #expect(flock(file, LOCK_EX | LOCK_NB) == 0)
        let thread = try prompt(outcome, in: path)
        usleep(200_000)
        #expect(store.models().isEmpty)
        close(file)
        thread.join()
        #expect(outcome.failure.withLock { $0 } == nil)
        #expect(store.models(matching: EmbeddedModel.name).count == 1)
    }
}
