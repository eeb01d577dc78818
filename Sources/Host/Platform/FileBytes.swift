/// Reads small files, such as settings, whole and reports failures as `DataError`.
public enum FileBytes {
    public static func read(_ path: String, limit: Int = 1 << 20) throws(DataError) -> [UInt8] {
        do {
            if let bytes = try Files.read(path, limit: limit) { return bytes }
        } catch {
            throw DataError("Cannot read \(path): \(error).")
        }
        throw DataError("\(path) does not exist.")
    }
}
