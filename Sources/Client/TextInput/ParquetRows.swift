import Platform
import Primitives
import Tables

/// Reads a Parquet file as JSON Lines, through Apache Arrow's Python package in a process of its
/// own (docs/decisions/0048-read-parquet-with-pyarrow.md).
final class ParquetRows {
    /// Python would import modules from the current directory, which holds the user's data.
    private static let script = """
        import sys
        sys.path = [path for path in sys.path if path]
        import json
        try:
            import pyarrow.parquet
        except ImportError:
            sys.exit(127)
        def text(value):
            if not isinstance(value, bytes):
                return str(value)
            try:
                return value.decode()
            except UnicodeDecodeError:
                # A short value may be an ID, and a long one is some media file.
                return {"hex": value.hex()} if len(value) <= 64 else {"bytes": len(value)}
        def values(column):
            if pyarrow.types.is_fixed_size_binary(column.type):
                return [value and value.hex() for value in column.to_pylist()]
            if getattr(column.type, "unit", None) == "ns":
                column = column.cast("string")
            return column.to_pylist()
        file = pyarrow.parquet.ParquetFile(sys.argv[1], buffer_size=1 << 20, pre_buffer=False)
        for batch in file.iter_batches(batch_size=256, use_threads=False):
            for row in zip(*map(values, batch.columns)):
                print(json.dumps(dict(zip(batch.schema.names, row)), default=text))
        """

    private let path: String
    private let process: SupervisedProcess
    private var exitCode: Int?
    private var errors: [UInt8] = []

    init(_ path: String) throws(TableError) {
        self.path = path
        do throws(SystemError) {
            process = try SupervisedProcess(
                path: "/usr/bin/env",
                arguments: ["python3", "-c", Self.script, Files.realPath(path)],
                environment: SupervisedProcess.ownEnvironment, isDetached: true)
        } catch {
            throw TableError("Cannot start Python to read \(path): \(error.reason).")
        }
    }

    deinit {
        guard exitCode == nil else { return }
        process.stop(isForced: true)
        while process.exitCode() == nil { _ = process.read(patience: .milliseconds(10)) }
    }

    func read() throws(TableError) -> [UInt8] {
        while true {
            let (output, more) = process.read(
                patience: exitCode == nil ? .milliseconds(100) : .zero)
            errors = (errors + more).suffix(4_096)
            guard output.isEmpty else { return output }
            switch exitCode {
            case nil: exitCode = process.exitCode()
            case 0: return []
            case 127:
                throw TableError(
                    "\(path) is a Parquet file, which needs Python's pyarrow. Install it with: "
                        + "python3 -m venv venv && . venv/bin/activate && pip install pyarrow")
            default:
                let last = errors.split(separator: UInt8(ascii: "\n")).last ?? []
                let reason = ControlCharacters.escaped(String(decoding: last, as: UTF8.self))
                throw TableError("Cannot read the Parquet file \(path). \(reason)")
            }
        }
    }
}
