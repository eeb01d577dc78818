import Glibc
public import Platform
public import Presence

extension DataDirectory {
    /// Saves a pause (`bored pause`) in the data directory, which stops its node from working for
    /// others whether it runs now or starts later.
    ///
    /// - Parameter end: seconds since 1970; nil for a pause until `resume`.
    public func pause(until end: UInt64?) throws(DataError) {
        let text = "until " + (end.map(String.init) ?? "resumed") + "\n"
        do { try Files.write(Array(text.utf8), to: file("pause")) } catch {
            // An empty file needs no disk space and also counts as a pause.
            if end == nil, (try? File(file("pause"), O_WRONLY | O_CREAT)) != nil { return }
            let hint = end == nil ? "" : " A pause without --for needs no disk space."
            throw DataError("Cannot save the pause: \(DataError(error))\(hint)")
        }
    }

    public func resume() throws(DataError) {
        do { try Files.remove(file("pause")) } catch {
            throw DataError("Cannot end the pause: \(error).")
        }
    }

    /// The owner's pause of the node (`bored pause`) that is in effect at this wall-clock time; nil
    /// if there is none. An unreadable pause file counts as an indefinite pause, since someone
    /// asked for one.
    public func pause(at wallSeconds: UInt64) -> Pause? {
        guard let bytes = try? Files.read(file("pause"), limit: 64) else {
            return Files.byteCount(file("pause")) == nil ? nil : .untilResumed
        }
        let words = String(decoding: bytes, as: UTF8.self).split { $0.isWhitespace }
        guard words.count == 2, words[0] == "until", let end = UInt64(words[1]) else {
            return .untilResumed
        }
        return end > wallSeconds
            ? .secondsLeft(Int(min(end - wallSeconds, 1 << 40))) : nil
    }
}
