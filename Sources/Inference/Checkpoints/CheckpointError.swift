/// Why a model's files could not be read. Every case names the file, the place in it, what was
/// expected there and what was found.
public enum CheckpointError: Error, Hashable, Sendable, CustomStringConvertible {
    /// Bytes that break the format; `offset` counts from the file's first byte.
    case malformed(file: String, offset: Int, expected: String, found: String)
    /// A metadata key or a configuration field that is absent or has a value of no use.
    case metadata(file: String, key: String, expected: String, found: String)
    /// A tensor that is absent, has another shape, or cannot be converted.
    case tensor(file: String, name: String, expected: String, found: String)
    /// Something well-formed that this program cannot run, with what it can.
    case unsupported(file: String, what: String, found: String, supported: [String])
    /// A file that the others refer to, or that every model of the format has.
    case missingFile(name: String, wantedBy: String)
    /// Something that stands where the file should be.
    case replaced(file: String, by: FileReplacement)
    /// A whole file of another kind, in words.
    case notModel(file: String, but: String)
    /// Weights in a format that is not read.
    case otherFormat(file: String, format: String)
    /// A file that ends before its contents do.
    case cutShort(file: String, missingByteCount: Int)
    /// Weights that another tool rounded in a way of its own; `found` names it.
    case quantized(file: String, found: String)

    public var description: String {
        switch self {
        case .malformed(let file, let offset, let expected, let found):
            "\(file), byte \(offset): expected \(expected), found \(found)."
        case .metadata(let file, let key, let expected, let found):
            "\(file), key '\(key)': expected \(expected), found \(found)."
        case .tensor(let file, let name, let expected, let found):
            "\(file), tensor '\(name)': expected \(expected), found \(found)."
        case .unsupported(let file, let what, let found, let supported):
            "\(file): the \(what) '\(found)' is not supported; supported: "
                + supported.joined(separator: ", ") + "."
        case .missingFile(let name, let wantedBy):
            "The file '\(name)' is missing, which \(wantedBy) needs: put it into the same folder."
        case .replaced(let file, .pointer):
            "\(file) is only a pointer of Git LFS to the file: run 'git lfs pull' in its folder."
        case .replaced(let file, .webPage):
            "\(file) is a web page: download the file itself."
        case .notModel(let file, let other):
            "\(file) is no model for text: it is \(other)."
        case .otherFormat(let file, let format):
            "\(file) is in \(format), which is not read: take the model's safetensors, or a GGUF "
                + "file of it."
        case .cutShort(let file, let missingByteCount):
            "\(file) is cut short: \(missingByteCount) bytes or more are missing at its end. "
                + "Download or copy it again."
        case .quantized(let file, let found):
            "\(file): the weights are quantised by \(found), which is not supported; take the "
                + "model's original files, or a GGUF file of it."
        }
    }
}
