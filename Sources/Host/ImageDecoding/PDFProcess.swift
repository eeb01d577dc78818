import CImage

/// Starts Poppler's `pdftotext` as a confined child process. CImage.h has the details.
package enum PDFProcess {
    /// Whether this process may use Landlock. If not, the child has only its resource limits.
    package static var isConfined: Bool { bored_can_confine() }

    /// Returns the descriptor of a new file in memory, for one of the child's streams, or -1.
    package static func makeStream() -> CInt { bored_anonymous_file() }

    /// Returns the descriptors of a new pipe, for the child's output.
    package static func makePipe() -> (reading: CInt, writing: CInt)? {
        var ends: [CInt] = [-1, -1]
        // The array has room for both.
        return unsafe bored_private_pipe(&ends) ? (ends[0], ends[1]) : nil
    }

    /// Returns the child's process ID, or -1.
    package static func start(
        _ program: String, streams: [CInt], memoryByteCount: Int, fileByteCount: Int
    ) -> CInt {
        precondition(streams.count == 3)
        // The string and the array outlive the call.
        return unsafe bored_start_pdftotext(program, streams, memoryByteCount, fileByteCount)
    }
}
