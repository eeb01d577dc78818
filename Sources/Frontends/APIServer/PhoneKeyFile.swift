import Gateway
import Identity
import Platform
import Primitives

/// The key of `bored page --share` on disk. `phone-key` has the server's port and the key.
/// `phone-key.seal` has the digest of that text, or says that the key was withdrawn, so that
/// neither damage nor an older copy of one file lets a device in.
struct PhoneKeyFile {
    enum Contents: Equatable {
        case unshared
        case shared(PhoneKey, port: UInt16)
        case faulty
    }

    private static let withdrawn = "withdrawn"
    let path: String
    var sealPath: String { path + ".seal" }

    init(in directory: String) { path = directory + "/phone-key" }

    private static func seal(of text: String) -> String {
        hexadecimal(Digest.of(Array(text.utf8), for: .apiKey).bytes)
    }

    /// Earlier releases wrote no seal.
    var isSealed: Bool { Files.stamp(sealPath) != nil }

    func read() -> Contents {
        guard Files.stamp(path) != nil else {
            return !isSealed || Files.text(sealPath) == Self.withdrawn ? .unshared : .faulty
        }
        let text = Files.text(path) ?? ""
        let words = text.split(separator: " ")
        guard words.count == 2, let port = UInt16(words[0]), let key = PhoneKey(String(words[1])),
            !isSealed || Files.text(sealPath) == Self.seal(of: text)
        else { return .faulty }
        return .shared(key, port: port)
    }

    func write(_ key: PhoneKey, port: UInt16) throws(SystemError) {
        let text = "\(port) \(key.text)"
        try Files.write(Array((Self.seal(of: text) + "\n").utf8), to: sealPath, mode: 0o600)
        try Files.write(Array((text + "\n").utf8), to: path, mode: 0o600)
    }

    func withdraw() throws(SystemError) {
        // The key goes first, so that a full disk can't keep it valid.
        try Files.remove(path)
        try Files.write(Array((Self.withdrawn + "\n").utf8), to: sealPath, mode: 0o600)
    }
}
