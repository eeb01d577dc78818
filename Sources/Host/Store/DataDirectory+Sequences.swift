import Glibc
public import Platform

/// Sequence numbers of signed records. They begin at the wall clock's milliseconds and grow more
/// slowly than the clock, so a restarted node's records are newer than its earlier ones. The file
/// `sequence` keeps that true if the clock is set back.
extension DataDirectory {
    /// The most sequence numbers that a node uses between two saves. It uses two a minute.
    private static let marginMilliseconds: UInt64 = 120_000

    /// The first sequence number for the signed records of a node that starts now: the wall clock's
    /// milliseconds, or higher if an earlier run may have used those numbers.
    ///
    /// That run has used fewer numbers since its last save than milliseconds have passed. Skipping
    /// the whole margin after each crash would add up, and make every clock look slow.
    public func firstSequence(wallMilliseconds wall: UInt64) -> UInt64 {
        let bytes = (try? Files.read(file("sequence"), limit: 64)) ?? []
        let numbers = bytes.split(separator: 0x20).map {
            UInt64(String(decoding: $0, as: UTF8.self))
        }
        guard let saved = numbers.first ?? nil, saved < .max / 4 else { return wall }
        // A file without a time already includes the margin.
        guard numbers.count == 2, let savedAt = numbers[1] else { return max(wall, saved + 1) }
        let used = min(wall >= savedAt ? wall - savedAt : .max, Self.marginMilliseconds)
        return max(wall, saved + used + 1)
    }

    /// Saves on disk that the node's signed records have used sequence numbers up to this one, so
    /// that a restarted node continues above them.
    public func noteSequence(_ sequence: UInt64, wallMilliseconds: UInt64) throws(DataError) {
        let text = "\(sequence) \(wallMilliseconds)"
        do {
            try Files.write(Array(text.utf8), to: file("sequence"), mode: 0o600, isDurable: false)
        } catch {
            // A full disk must not stop the node: the clock alone makes later numbers higher.
            if !error.isOfFullDisk { throw DataError(error) }
        }
    }
}
