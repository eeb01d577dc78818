import Generating
import Identity
import Primitives
import Testing
import Wire

/// Tests a download's progress lines and inactivity timeout.
struct FetchProgressTests {
    private let piece = PieceEntry(
        byteCount: UInt64(10 * Limits.chunkByteCount), root: Digest.of([], for: .chunk))

    @Test func `a piece that takes long is waited for as long as chunks come`() {
        var progress = FetchProgress([piece], timeout: .seconds(2), at: .origin)
        var lines: [String] = []
        for (second, missing) in zip(1..., (1...9).reversed()) {
            let now = Instant.origin + .seconds(second)
            #expect(now < progress.deadline)
            if let line = progress.note(missingChunkCount: missing, at: now) { lines.append(line) }
        }
        #expect(progress.deadline == .origin + .seconds(11))
        #expect(lines == ["1.3 MiB of 2.5 MiB downloaded"])
        #expect(progress.summary == "2.3 MiB of 2.5 MiB")
    }

    @Test func `timeout ends where nothing comes`() {
        var progress = FetchProgress([piece], timeout: .seconds(2), at: .origin)
        #expect(progress.note(missingChunkCount: 9, at: .origin + .seconds(1)) == nil)
        #expect(progress.note(missingChunkCount: 9, at: .origin + .seconds(2)) == nil)
        #expect(progress.note(missingChunkCount: nil, at: .origin + .seconds(2)) == nil)
        #expect(progress.deadline == .origin + .seconds(3))
    }
}
