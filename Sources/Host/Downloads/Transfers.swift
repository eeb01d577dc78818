internal import CCurl
import Primitives

/// One request: a file's part, or a text that is kept in memory.
struct TransferRequest {
    var url: String
    /// Sent to the host of the URL only.
    var token: String?
    /// Bytes of the file; nil for all of it.
    var range: Range<Int>?
    /// The version of the file that the part has to be of: its ETag.
    var version: String?
    /// Where the body goes, and how long it may be at most.
    var body: Body

    enum Body {
        case file(Int32, byteCount: Int)
        case memory(byteCount: Int)
    }
}

/// How a request stands, or how it ended.
struct TransferState {
    /// Bytes of the body so far.
    var received: Int
    /// The size of the whole file, where the server said it.
    var total: Int?
    /// HTTP's, or 0 where no answer came.
    var status: Int
    var proxyStatus: Int
    /// libcurl's code, or nil while it runs.
    var code: Int?
    /// The errno of a write that failed.
    var fileError: Int32?
}

/// Requests under way, in numbered slots.
@safe
final class Transfers {
    static let slotCount = 16
    // Made in `init`, freed in `deinit`, and used by the functions of this class alone.
    private nonisolated(unsafe) let handle: OpaquePointer

    init() throws(DownloadError) {
        guard let handle = unsafe bored_transfers_open() else {
            throw DownloadError(
                "Downloads need libcurl, which is missing: install it (libcurl4 in Debian).")
        }
        unsafe self.handle = handle
    }

    deinit { unsafe bored_transfers_close(handle) }

    /// Starts a request; false where the address can't even be asked.
    func start(_ request: TransferRequest, in slot: Int) -> Bool {
        var numbers = bored_request()
        numbers.first = Int64(request.range?.lowerBound ?? 0)
        numbers.is_part = request.range == nil ? 0 : 1
        switch request.body {
        case .file(let descriptor, let byteCount):
            numbers.file = descriptor
            numbers.count = Int64(request.range?.count ?? byteCount)
        case .memory(let byteCount):
            numbers.file = -1
            numbers.count = Int64(request.range?.count ?? byteCount)
            numbers.seconds = Int32(Limits.listingTime.seconds)
        }
        // The texts are needed during the call only.
        return unsafe bored_transfer_start(
            handle, Int32(slot), request.url, request.token, request.version, numbers) == 0
    }

    func end(_ slot: Int) { unsafe bored_transfer_end(handle, Int32(slot)) }

    /// Works on all requests until something happens.
    func wait(atMost time: Interval) {
        unsafe bored_transfers_wait(handle, Int32(min(time.milliseconds, 1_000)))
    }

    func state(of slot: Int) -> TransferState {
        let state = unsafe bored_transfer_look(handle, Int32(slot))
        return TransferState(
            received: Int(state.received), total: state.total < 0 ? nil : Int(state.total),
            status: Int(state.status), proxyStatus: Int(state.proxy_status),
            code: state.result < 0 ? nil : Int(state.result),
            fileError: state.file_error == 0 ? nil : state.file_error)
    }

    /// The last value of a header; nil where there is none.
    func header(_ name: String, of slot: Int) -> String? {
        var text = [CChar](repeating: 0, count: 4_096)
        // The buffer's own size is passed.
        let count = unsafe bored_transfer_header(
            handle, Int32(slot), name, &text, Int32(text.count))
        return count < 0 ? nil : Self.string(text)
    }

    /// libcurl's own words for what went wrong.
    func reason(of slot: Int) -> String {
        var text = [CChar](repeating: 0, count: 512)
        // The buffer's own size is passed.
        unsafe bored_transfer_reason(handle, Int32(slot), &text, Int32(text.count))
        return Self.string(text)
    }

    /// What came into memory.
    func body(of slot: Int) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: state(of: slot).received)
        // The buffer's own size is passed.
        let count = unsafe bored_transfer_body(handle, Int32(slot), &bytes, Int64(bytes.count))
        bytes.removeLast(bytes.count - Int(count))
        return bytes
    }

    private static func string(_ text: [CChar]) -> String {
        String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }
}

/// A hash that is made of bytes as they come.
@safe
struct RunningHash: ~Copyable {
    // Made in `init`, and freed once: in `finish` or in `deinit`.
    private let handle: OpaquePointer
    private let byteCount: Int

    /// For the digest of a file of this size.
    init(for digest: FileDigest, byteCount: Int) throws(DownloadError) {
        let isShort = if case .gitBlob = digest { true } else { false }
        guard let handle = unsafe bored_hash_open(isShort ? 1 : 0) else {
            throw DownloadError(
                "Downloads need libcrypto, which is missing: install it (libssl3 in Debian).")
        }
        unsafe self.handle = handle
        self.byteCount = isShort ? 20 : 32
        if isShort { add(Array("blob \(byteCount)\0".utf8)[...]) }
    }

    deinit { unsafe bored_hash_close(handle, nil) }

    func add(_ bytes: ArraySlice<UInt8>) {
        unsafe bytes.withUnsafeBufferPointer { buffer in
            // The buffer's own size is passed.
            unsafe bored_hash_add(handle, buffer.baseAddress, Int64(buffer.count))
        }
    }

    /// The digest's hexadecimal digits.
    consuming func finish() -> String {
        var digest = [UInt8](repeating: 0, count: byteCount)
        // Twenty or thirty-two bytes, as the kind of the hash has them.
        unsafe bored_hash_close(handle, &digest)
        discard self
        return digest.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }
}
