import JSON
import Platform
import Primitives
import TextInput

/// Reads the text and JSON files that a command's arguments name.
enum TextFile {
    /// Reads a text file; `-` means standard input.
    static func read(_ path: String) throws -> String {
        let limit = Limits.textFileByteCount
        guard path == "-" else {
            return try TextDecoding.text(FileBytes.read(path, limit: limit), of: path)
        }
        guard let bytes = Console.readBytes(limit: limit) else {
            throw CommandError("Standard input exceeds the limit of 64 MiB.")
        }
        return try TextDecoding.text(bytes, of: "Standard input")
    }

    /// Reads a JSON file; `-` means standard input.
    static func json(_ path: String) throws -> JSONValue {
        try TextDecoding.json(Array(read(path).utf8), of: path == "-" ? "Standard input" : path)
    }
}
