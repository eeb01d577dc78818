import ImageDecoding
import Gateway
import Generating
import Glibc
import HTTP
import JSON
import PageLayout
import Platform
import Primitives
import Synchronization

extension Limits {
    /// What reading one PDF file may take and produce. A file that needs more is refused.
    fileprivate static let pdfTime = Interval.seconds(60)
    fileprivate static let pdfMemoryByteCount = 1 << 30
    fileprivate static let pdfTextByteCount = 16 << 20
}

/// Extracts the text of the web UI's PDF attachments, one at a time, with Poppler's `pdftotext` in
/// a confined child process. Nothing is written to disk.
final class PDFReader: Sendable {

    private static let install = "On the server, run: sudo apt install poppler-utils poppler-data"

    private let worker: FairWorker
    /// The requests whose clients are still waiting.
    private let wanted = Mutex(Set<ClientRequestID>())

    init() throws(SystemError) {
        worker = try FairWorker(
            jobLimit: Limits.httpConnectionCount, byteLimit: Limits.httpBodiesByteCount)
    }

    /// Replies with `text`, in which a form feed ends each page, and `hasErrors`.
    func begin(
        _ file: [UInt8], _ id: ClientRequestID, of exchange: Exchange?,
        complete: @escaping @Sendable (Result<GatewayReply, GatewayError>) -> Void
    ) throws(GatewayError) {
        guard exchange?.customer == nil || PDFProcess.isConfined else {
            throw GatewayError(
                .forbidden,
                "This server needs Landlock to read its customers' PDF files. Paste the text.")
        }
        wanted.withLock { _ = $0.insert(id) }
        let isTaken = worker.submit(id, of: exchange?.client ?? "", byteCount: file.count) {
            [self] in
            let result = Result { try read(file, id) }
            cancel(id)
            complete(result.mapError { $0 as? GatewayError ?? GatewayError(.failed, "\($0)") })
        }
        guard !isTaken else { return }
        cancel(id)
        throw .tooManyRequests
    }

    func cancel(_ id: ClientRequestID) {
        worker.forget(id)
        wanted.withLock { _ = $0.remove(id) }
    }

    func finish() {
        for id in wanted.withLock({ $0 }) { cancel(id) }
        worker.finish()
    }

    private func read(_ file: [UInt8], _ id: ClientRequestID) throws -> GatewayReply {
        let input = try Self.anonymousFile()
        let log = try Self.anonymousFile()
        try input.write(file, at: 0)
        var document = DocumentText()
        let code = try run(input: input.number, log: log.number, into: &document, id)
        let errors = try log.read(at: 0, count: log.byteCount)
        func reports(_ text: String) -> Bool { errors.firstRange(of: text.utf8) != nil }
        if reports("Out of memory") || reports("bad_alloc") {
            throw Self.excess("needs more than \(Limits.pdfMemoryByteCount >> 30) GB of memory")
        }
        if code == 127 {
            throw GatewayError(.unavailable, "Reading PDF files needs Poppler. \(Self.install)")
        }
        if reports("Missing language pack") {
            throw GatewayError(
                .unavailable, "The file's fonts need Poppler's encoding data. \(Self.install)")
        }
        guard code == 0 else {
            let isLocked = code == 3 || reports("Incorrect password") || reports("security handler")
            throw GatewayError(
                .invalidRequest,
                isLocked
                    ? "The file is encrypted. Open it, and save or print a copy without a password."
                    : "The file is damaged. Download or export it again.")
        }
        var line = JSONLine()
        line.add("text", String(decoding: document.text, as: UTF8.self))
        line.add("hasErrors", reports("Error"))
        return GatewayReply(body: line.text)
    }

    /// Returns the exit code of `pdftotext`: 127 if it is missing, and nil if it has crashed.
    private func run(
        input: CInt, log: CInt, into document: inout DocumentText, _ id: ClientRequestID
    ) throws -> CInt? {
        let program = (environmentValue("PATH") ?? "/usr/bin").split(separator: ":")
            .map { "\($0)/pdftotext" }.first { Files.byteCount($0) != nil }
        guard let program else { return 127 }
        // With their boxes, the words take 15 times the room of the text, so they are not stored.
        guard let output = PDFProcess.makePipe() else { throw SystemError.last("pipe") }
        defer { close(output.reading) }
        let child = PDFProcess.start(
            program, streams: [input, output.writing, log],
            memoryByteCount: Limits.pdfMemoryByteCount, fileByteCount: Limits.pdfTextByteCount)
        close(output.writing)
        guard child > 0 else { throw SystemError.last("vfork") }
        let end = SystemClock.now() + Limits.pdfTime
        var (status, isOpen, excess) = (CInt(-1), true, String?.none)
        var buffer = [UInt8](repeating: 0, count: 65_536)
        // `status` is a local variable.
        while unsafe isOpen || waitpid(child, &status, WNOHANG) == 0 {
            if isOpen, let count = Self.receive(from: output.reading, into: &buffer) {
                document.append(buffer[..<count])
            } else {
                isOpen = false
                usleep(1_000)
            }
            if document.byteCount > Limits.pdfTextByteCount {
                excess = "has more than \(Limits.pdfTextByteCount >> 20) MB of text"
            } else if end <= SystemClock.now() || !wanted.withLock({ $0.contains(id) }) {
                excess = "takes more than \(Int(Limits.pdfTime.seconds)) seconds to read"
            }
            guard excess != nil else { continue }
            kill(child, SIGKILL)
            isOpen = false
        }
        if let excess { throw Self.excess(excess) }
        return status & 0x7F == 0 ? status >> 8 : nil
    }

    /// Returns how many bytes have arrived within a moment, or nil at the end of the pipe.
    private static func receive(from pipe: CInt, into buffer: inout [UInt8]) -> Int? {
        var request = pollfd(fd: pipe, events: Int16(POLLIN), revents: 0)
        // Each call stays within the variable that it is given.
        guard unsafe poll(&request, 1, 10) > 0 else { return 0 }
        let count = unsafe Glibc.read(pipe, &buffer, buffer.count)
        return count == 0 ? nil : max(count, 0)
    }

    private static func anonymousFile() throws(SystemError) -> File {
        let number = PDFProcess.makeStream()
        guard number >= 0 else { throw .last("memfd_create") }
        defer { close(number) }
        return try File("/proc/self/fd/\(number)", O_RDWR)
    }

    private static func excess(_ cause: String) -> GatewayError {
        GatewayError(.tooLarge, "The file \(cause). Save the pages that you need as a new PDF.")
    }
}
