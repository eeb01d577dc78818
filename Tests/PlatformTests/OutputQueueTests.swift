import Glibc
import Platform
import Primitives
import TestFigures
import Testing

struct OutputQueueTests {
    /// Both ends of a pipe.
    private func makePipe() throws -> (reader: CInt, writer: CInt) {
        var ends: [CInt] = [-1, -1]
        // The array has room for both.
        try #require(unsafe pipe(&ends) == 0)
        return (ends[0], ends[1])
    }

    @Test(.slow) func `a pipe that others made non-blocking loses nothing`() throws {
        let (reader, writer) = try makePipe()
        defer { close(reader) }
        #expect(fcntl(writer, F_SETFL, O_NONBLOCK) == 0)
        let queue = OutputQueue()
        let lines = (0..<50_000).map { "line \($0)\n" }
        let thread = try PlainThread(name: "writer") {
            for line in lines { queue.write(line, to: writer) }
            queue.flush()
            close(writer)
        }
        var text: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 4_096)
        while true {
            // The buffer's size is passed with it.
            let count = unsafe read(reader, &buffer, buffer.count)
            guard count > 0 else { break }
            text += buffer.prefix(count)
        }
        thread.join()
        #expect(String(decoding: text, as: UTF8.self) == lines.joined())
    }
}
