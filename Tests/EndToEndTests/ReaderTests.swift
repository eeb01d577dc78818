import Glibc
import Platform
import Primitives
import Store
import TestProcesses
import Testing

/// Tests commands whose output reader stalls or exits.
@Suite(.serialized, .built("bored")) struct ReaderTests {
    private let mesh: ProcessMesh
    init() throws { mesh = try ProcessMesh(named: "readers") }

    /// Creates a named pipe and opens its read end, so that a program can write to it.
    private func makePipe() throws -> (path: String, reader: CInt) {
        let path = mesh.data(9)
        try #require(unsafe mkfifo(path, 0o600) == 0)
        let reader = unsafe open(path, O_RDWR | O_NONBLOCK | O_CLOEXEC)
        try #require(reader >= 0)
        return (path, reader)
    }

    @Test func `a node whose log nobody reads serves on, and leaves when it is told`() throws {
        let (path, reader) = try makePipe()
        defer { close(reader) }
        // The pipe is full before the node writes its first line.
        let block = [UInt8](repeating: 46, count: 4_096)
        while unsafe write(reader, block, block.count) > 0 {}
        let data = mesh.data(0)
        let node = try TestProcess(
            mesh.program,
            [
                "node", "--listen", "127.0.0.1:0", "--swarm", mesh.swarm, "--data", data, "--run",
                "always",
            ], log: path)
        defer { node.kill() }
        let directory = try DataDirectory(data)
        let address = try eventually(within: .seconds(20)) { directory.runningNode()?.address }
        let health = try mesh.health(of: address) { $0.code == 0 && $0.field("idleCount") == "1" }
        #expect(health.code == 0, "\(health.output)")
        #expect(node.stop().code == 0)
    }

    @Test func `a watch ends with its reader`() throws {
        try mesh.start(0)
        let address = try mesh.address(0)
        let (path, reader) = try makePipe()
        let watch = try TestProcess(
            mesh.program,
            [
                "health", "--watch", "--json", "--peer", address.description, "--swarm", mesh.swarm,
                "--data", mesh.clientData,
            ], log: path)
        var wanted = pollfd(fd: reader, events: Int16(POLLIN), revents: 0)
        // The pointer refers to one local struct.
        #expect(unsafe poll(&wanted, 1, 20_000) == 1)
        close(reader)
        #expect(watch.finish(within: .seconds(10)).code == 0)
    }

    @Test func `tables that are written into a file have no codes for a screen`() throws {
        try mesh.start(0)
        let address = try mesh.address(0)
        let watch = try mesh.begin([
            "health", "--watch", "--peer", address.description, "--swarm", mesh.swarm, "--data",
            mesh.clientData,
        ])
        try watch.wait(within: .seconds(20)) { watch.output.ranges(of: "nodes seen").count >= 2 }
        let run = watch.stop()
        #expect(run.code == 0 && run.output.contains("nodes seen"))
        #expect(!run.output.contains("\u{1B}"))
    }
}
