import JSON
import Platform
import Primitives
import ResponseRecords

/// The file of `bored prompt --record`.
enum RecordFile {
    /// Throws before anything is generated if the file can't be written, or holds something else.
    static func path(_ settings: Settings) throws -> String? {
        guard let path = settings.string(.record) else { return nil }
        guard !path.isEmpty, path != "-", !Files.isDirectory(path),
            Files.isDirectory(Files.parent(of: path))
        else {
            throw UsageError(
                "--record takes the name of a file in a directory that exists, not '\(path)'.")
        }
        guard Files.permissions(path) != nil else { return path }
        let old =
            Files.byteCount(path) == nil
            ? nil : try? FileBytes.read(path, limit: Limits.responseRecordByteCount)
        guard let old,
            old.isEmpty || (try? JSONValue(parsing: old)).map(ResponseRecord.isRecord) == true
        else { throw CommandError("\(path) exists and is not a record. Choose another name.") }
        return path
    }

    /// The file is private, because it holds the prompt and the response.
    static func write(_ record: String?, to path: String) throws(CommandError) {
        guard let record else { throw CommandError("A response without tokens has no record.") }
        do { try Files.write(Array((record + "\n").utf8), to: path, mode: 0o600) } catch {
            throw CommandError("Cannot write \(path): \(error.reason).")
        }
    }
}
