import Glibc
import Identity
import JSON
import Platform
public import Primitives
import TextInput
public import Trust

/// The hidden file beside a command's output that says which nodes have computed each result. Its
/// JSON lines name results by their keys, and the last line about a result counts.
///
/// There is no file until another node has computed something. It is read only if there are
/// convictions, so a result costs one write and no memory.
public final class AuthorshipLog {
    private let path: String
    private var file: File?
    private var exists: Bool

    /// - Parameter output: The file or directory with the results.
    public init(for output: String) {
        let target = Files.realPath(output)
        path =
            Files.isDirectory(target)
            ? target + "/.nodes.jsonl"
            : "\(Files.parent(of: target))/.\(Files.name(of: target)).nodes.jsonl"
        exists = Files.stamp(path) != nil
    }

    /// Starts over, because the output has no results.
    public func remove() {
        try? Files.remove(path)
        file = nil
        exists = false
    }

    /// Records the authorship of results that are about to be saved.
    public func add(_ keys: @autoclosure () -> [String], _ authorship: Authorship)
        throws(OutputError)
    {
        guard exists || !authorship.isEmpty else { return }
        var line = JSONLine()
        line.add("results", keys())
        line.add("checked", authorship.checked.map(\.description))
        line.add("unchecked", authorship.unchecked.map(\.description))
        line.add("time", Int(min(authorship.seconds, SystemClock.wallSeconds())))
        do throws(SystemError) {
            if file == nil {
                let opened = try File(path, O_RDWR | O_CREAT | O_APPEND)
                // A crash may have cut off the last line.
                let end = try opened.read(at: max(0, try opened.byteCount - 1), count: 1)
                if !end.isEmpty, end != [0x0A] { try opened.append("\n") }
                file = consume opened
                exists = true
            }
            try file?.append(line.text + "\n")
        } catch {
            throw .writeInterrupted(path, error)
        }
    }

    /// The keys of the results that a node computed unchecked before it was convicted.
    public func recalled(by convictions: Convictions) throws -> Set<String> {
        guard exists, !convictions.isEmpty else { return [] }
        var lines = try FileLines(path: path)
        var recalled = Set<String>()
        while let line = try lines.next() {
            guard let entry = try? JSONValue(parsing: line.bytes), entry["time"] != nil else {
                // A crash cuts a line off before its results are saved.
                if line.bytes.first == UInt8(ascii: "{"), !line.bytes.contains(UInt8(ascii: "}")) {
                    continue
                }
                throw DataError(
                    "Line \(line.number) of \(path) is damaged, so a convicted node's results "
                        + "can't be told. Use another output, or delete that file to keep them all."
                )
            }
            let keys = (entry["results"]?.array ?? []).compactMap(\.string)
            let nodes = (entry["unchecked"]?.array ?? []).compactMap {
                $0.string.flatMap { Bytes32(hexadecimal: $0) }.map { NodeID($0) }
            }
            let seconds = UInt64(clamping: entry["time"]?.integer ?? 0)
            if convictions.recalls(Authorship(nodes, isChecked: false, at: seconds)) {
                recalled.formUnion(keys)
            } else {
                recalled.subtract(keys)
            }
        }
        return recalled
    }

    /// What a command says when it recalls results.
    public static func notice(count: Int) -> String {
        "computing \(count == 1 ? "a result" : "\(count) results") again, because a node that "
            + "computed \(count == 1 ? "it" : "them") unchecked has signed a wrong one"
    }
}
