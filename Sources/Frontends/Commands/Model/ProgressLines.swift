import JSON
import Platform
import Primitives

/// Prints the JSON lines of `bored model get --progress`, at most four times a second.
struct ProgressLines {
    private var lineTime: Instant?

    mutating func show(_ byteCount: Int, of totalByteCount: Int) {
        let now = SystemClock.now()
        if let lineTime, now.since(lineTime) < .milliseconds(250) { return }
        lineTime = now
        var (line, progress) = (JSONLine(), JSONLine())
        progress.add("bytes", byteCount)
        progress.add("totalBytes", totalByteCount)
        line.add("progress", progress)
        Console.line(line.text)
    }
}
