import Glibc
package import Platform

extension DataDirectory {
    /// A second node keeps its count with its ledger, so that leaving and joining don't reset it.
    package var trafficPath: String { curatedLedger().file("traffic") }

    /// The saved count of network bytes that the node sent and received on the given local day.
    package func traffic(onDay day: Int) -> UInt64 {
        guard let bytes = try? Files.read(trafficPath, limit: 64) else { return 0 }
        let words = String(decoding: bytes, as: UTF8.self).split { $0.isWhitespace }
        guard words.count == 2, Int(words[0]) == day, let count = UInt64(words[1]) else { return 0 }
        return count
    }

    /// Saves the count of network bytes that the node has sent and received on the given local day.
    package func keep(traffic count: UInt64, onDay day: Int) throws(SystemError) {
        try Files.write(
            Array("\(day) \(count)\n".utf8), to: trafficPath, mode: 0o600, isDurable: false)
    }
}
