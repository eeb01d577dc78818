package import Glibc
import Platform

/// A temporary directory that is removed when the test ends.
package final class Scratch {
    package let path: String

    package init() {
        let name = SystemEntropy.bytes(8).map { String($0, radix: 16) }.joined()
        path = "/tmp/bored-test-" + name
    }

    deinit {
        // The path is generated here and needs no quoting.
        _ = unsafe system("rm -rf " + path)
    }

    package func write(_ bytes: [UInt8], to name: String) {
        let file = unsafe fopen(path + "/" + name, "w")
        unsafe fwrite(bytes, 1, bytes.count, file)
        unsafe fclose(file)
    }

    package func read(_ name: String) -> [UInt8]? {
        guard let file = unsafe fopen(path + "/" + name, "r") else { return nil }
        defer { unsafe fclose(file) }
        var bytes = [UInt8](repeating: 0, count: 1 << 20)
        let count = unsafe fread(&bytes, 1, bytes.count, file)
        return Array(bytes.prefix(count))
    }

    package func mode(_ name: String) -> mode_t? {
        var status = stat()
        return unsafe stat(path + "/" + name, &status) == 0 ? status.st_mode & 0o7777 : nil
    }
}
