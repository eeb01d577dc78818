import Platform
import Store

/// A trace is an empty file beside one in `fleet/`. It tells a file that was lost from one that
/// never existed, which would otherwise both mean that nobody has been paid or owns a machine.
extension DataDirectory {
    func trace(of name: String) -> String { file("fleet/.\(name)") }

    func leaveTrace(of name: String) throws(DataError) {
        let path = trace(of: name)
        guard Files.byteCount(path) == nil else { return }
        do { try Files.write([], to: path, mode: 0o600) } catch { throw DataError(error) }
    }

    func isLost(_ name: String) -> Bool {
        Files.byteCount(trace(of: name)) != nil && Files.byteCount(file("fleet/\(name)")) ?? 0 == 0
    }
}
