import Glibc
public import Platform

/// Sequence numbers of signed records. They begin at the wall clock's milliseconds and grow more
/// slowly than the clock, so a restarted node's records are newer than its earlier ones. The file
/// `sequence` keeps that true if the clock is set back.
extension DataDirectory {
    /// How many sequence numbers for signed records are reserved on disk beyond the current one, to
    /// last until the next save. A node uses two a minute.
    private static let marginMilliseconds: UInt64 = 120_000

    /// The first sequence number for the signed records of a node that starts now: the wall clock's
    /// milliseconds, or higher if an earlier run reserved those numbers.
    public func firstSequence(wallMilliseconds: UInt64) -> UInt64 {
        let limit = 32
        guard let bytes = try? Files.read(file("sequence"), limit: limit),
            let noted = UInt64(String(decoding: bytes, as: UTF8.self)), noted < .max / 4
        else { return wallMilliseconds }
        return max(wallMilliseconds, noted + 1)
    }

    /// Saves on disk that the node's signed records have used sequence numbers up to this one, plus
    /// a margin, so that a restarted node continues above them.
    ///
    /// - Parameter isLast: Whether the node has stopped signing, and needs no margin. Quick
    ///   restarts would otherwise add up, and peers would take their own clocks for slow.
    public func noteSequence(_ sequence: UInt64, isLast: Bool = false) throws(DataError) {
        let text = String(sequence + (isLast ? 0 : Self.marginMilliseconds))
        do {
            try Files.write(Array(text.utf8), to: file("sequence"), mode: 0o600, isDurable: false)
        } catch {
            // A full disk must not stop the node: the clock alone makes later numbers higher.
            if !error.isOfFullDisk { throw DataError(error) }
        }
    }
}
