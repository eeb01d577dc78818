import Primitives

/// The reader for little-endian GGUF files, versions 2 and 3 (ggml's `docs/gguf.md`).
public enum GGUF {
    /// The first bytes of every GGUF file.
    public static let magic = Array("GGUF".utf8)

    /// Reads a model that consists of a single GGUF file.
    public static func open(_ file: NamedRegion) throws(CheckpointError) -> Checkpoint {
        try open([file])
    }

    /// Returns a GGUF file's zero-based shard index and its model's shard count.
    public static func part(_ file: NamedRegion) throws(CheckpointError)
        -> (index: Int, count: Int)
    {
        var reader = try GGUFReader(file: file, fileIndex: 0)
        let metadata = try reader.readMetadata()
        return (
            try metadata.integer("split.no") ?? 0, max(1, try metadata.integer("split.count") ?? 1)
        )
    }

    /// Reads a model that llama.cpp split into shards, given in order. The first shard has the
    /// metadata, and the others have only tensors.
    ///
    /// Any architecture can be read. `ModelShape` rejects the unsupported ones.
    public static func open(_ files: [NamedRegion]) throws(CheckpointError) -> Checkpoint {
        guard let first = files.first else {
            throw .missingFile(name: "*.gguf", wantedBy: "a GGUF model")
        }
        var reader = try GGUFReader(file: first, fileIndex: 0)
        var metadata = try reader.readMetadata()
        var tensors = try reader.readTensors(metadata)
        let partCount = max(1, try metadata.integer("split.count") ?? 1)
        guard partCount == files.count else {
            throw .metadata(
                file: first.name, key: "split.count", expected: "the \(files.count) files given",
                found: "\(partCount)")
        }
        for (index, file) in files.enumerated().dropFirst() {
            var part = try GGUFReader(file: file, fileIndex: index)
            tensors += try part.readTensors(try part.readMetadata())
        }
        guard let architecture = try metadata.string("general.architecture") else {
            throw .metadata(
                file: first.name, key: "general.architecture", expected: "a string",
                found: "no such key")
        }
        try correctMTPCount(in: &metadata, architecture: architecture, tensors)
        let usual = try GGUFDialect(architecture, metadata, tensors)
        return try Checkpoint(
            format: .gguf, architecture: usual.architecture, metadata: usual.metadata,
            tensors: usual.tensors, files: files)
    }

    /// Some converters declare MTP layers that they neither store nor count as blocks. A block
    /// without `nextn` tensors is therefore an ordinary layer, whatever the metadata says.
    private static func correctMTPCount(
        in metadata: inout Metadata, architecture: String, _ tensors: [TensorEntry]
    ) throws(CheckpointError) {
        let key = architecture + ".nextn_predict_layers"
        guard var count = try metadata.integer(key),
            let all = try metadata.integer(architecture + ".block_count"), all > 0
        else { return }
        let names = tensors.compactMap(\.nameInLayer)
        let ordinary = Set(names.map(\.layer))
            .subtracting(names.filter { $0.name.hasPrefix("nextn.") }.map(\.layer))
        while count > 0, ordinary.contains(all - count) { count -= 1 }
        metadata.replace(.integer(Int64(count)), for: key)
    }
}

extension Checkpoint {
    /// Throws if a GGUF file is not a language model but is easily mistaken for one, such as a
    /// multimodal projector or a LoRA adapter.
    public func requireTextModel() throws(CheckpointError) {
        guard format == .gguf else { return }
        let projector =
            "a multimodal projector (mmproj), which adds images or audio to a model. Use that "
            + "model's GGUF file, with this one in the same directory or named by --mmproj"
        let others = [
            "mmproj": projector, "clip": projector,
            "adapter": OtherFiles.adapter(of: nil),
            "imatrix": "an importance matrix, used to quantize a model",
            "controlvector": "a control vector, which modifies another model",
        ]
        let type = try metadata.string("general.type") ?? "model"
        if let other = others[type] ?? others[architecture] {
            throw .notModel(file: metadata.file, but: other)
        }
    }

    /// Whether a GGUF file only serves another model: it is no text model, it is a draft head, or
    /// it has none of the first layer's tensors, like a file with only an MTP layer.
    public var isAccessory: Bool {
        (try? requireTextModel()) == nil
            || NamePatterns("*assistant eagle* dflash* dspark*").contains(architecture)
            || !tensors.contains { $0.name.hasPrefix("blk.0.") }
    }
}

/// A sequential parser for one GGUF file. It checks every count against the remaining bytes before
/// allocating anything.
private struct GGUFReader {
    let file: NamedRegion
    let fileIndex: Int
    var offset = 0
    var metadataCount = 0
    var tensorCount = 0
    var valueCount = 0

    /// Reads a GGUF file's header: the magic bytes, the version, and the tensor and metadata
    /// counts.
    init(file: NamedRegion, fileIndex: Int) throws(CheckpointError) {
        self.file = file
        self.fileIndex = fileIndex
        try file.requireContent()
        guard file.region.byteCount >= 4, file.region.bytes(in: 0..<4) == GGUF.magic else {
            throw wrong(at: 0, "the magic bytes 'GGUF'", "other bytes")
        }
        offset = 4
        let version = try integer(UInt32.self)
        guard version == 2 || version == 3 else {
            let found = [2, 3].contains(version.byteSwapped) ? "a big-endian file" : "\(version)"
            throw .unsupported(
                file: file.name, what: "GGUF version", found: found, supported: ["2", "3"])
        }
        // A tensor entry takes at least 32 bytes, and a key-value pair at least 13.
        tensorCount = try count(
            of: "tensors", atLeast: 32, limit: Limits.checkpointTensorCount)
        metadataCount = try count(
            of: "metadata keys", atLeast: 13, limit: Limits.checkpointMetadataValueCount)
    }

    func wrong(at place: Int, _ expected: String, _ found: String) -> CheckpointError {
        .malformed(file: file.name, offset: place, expected: expected, found: found)
    }

    private var remaining: Int { file.region.byteCount - offset }

    mutating func integer<Value: FixedWidthInteger>(_ type: Value.Type)
        throws(CheckpointError) -> Value
    {
        let byteCount = MemoryLayout<Value>.size
        guard remaining >= byteCount else {
            throw wrong(at: offset, "\(byteCount) more bytes", "only \(remaining)")
        }
        defer { offset += byteCount }
        return file.region.integer(type, at: offset)
    }

    /// Reads a 64-bit item count from a GGUF file. Throws if it exceeds `limit`, or if that many
    /// items of at least `byteCount` bytes cannot fit in the rest of the file.
    mutating func count(
        of things: String, atLeast byteCount: Int, limit: Int
    ) throws(CheckpointError) -> Int {
        let place = offset
        let value = try integer(UInt64.self)
        let most = min(remaining / byteCount, limit)
        guard value <= UInt64(most) else {
            throw wrong(at: place, "at most \(most) \(things)", "\(value)")
        }
        return Int(value)
    }

    /// Reads a length-prefixed string from a GGUF file. Throws unless it is valid UTF-8.
    mutating func string(of thing: String, limit: Int) throws(CheckpointError) -> String {
        let place = offset
        guard let text = try text(of: thing, limit: limit) else {
            throw wrong(at: place, "\(thing) in UTF-8", "other bytes")
        }
        return text
    }

    /// Reads a length-prefixed string from a GGUF file, or returns nil if it is not valid UTF-8.
    mutating func text(of thing: String, limit: Int = .max) throws(CheckpointError) -> String? {
        let byteCount = try count(of: "bytes of \(thing)", atLeast: 1, limit: limit)
        defer { offset += byteCount }
        let bytes = file.region.bytes(in: offset..<offset + byteCount)
        return String(validating: bytes, as: UTF8.self)
    }
}

// MARK: metadata

extension GGUFReader {
    /// Reads all of a GGUF file's metadata keys and their values.
    mutating func readMetadata() throws(CheckpointError) -> Metadata {
        var metadata = Metadata(file: file.name)
        for _ in 0..<metadataCount {
            let place = offset
            let key = try string(of: "a metadata key", limit: Limits.checkpointNameByteCount)
            let type = try integer(UInt32.self)
            let value = try value(ofType: type, depth: 0)
            guard metadata.add(value, for: key) else {
                throw wrong(at: place, "unique metadata keys", "a duplicate '\(key)'")
            }
        }
        return metadata
    }

    private mutating func value(ofType type: UInt32, depth: Int)
        throws(CheckpointError) -> MetadataValue
    {
        switch type {
        case 0: .integer(Int64(try integer(UInt8.self)))
        case 1: .integer(Int64(try integer(Int8.self)))
        case 2: .integer(Int64(try integer(UInt16.self)))
        case 3: .integer(Int64(try integer(Int16.self)))
        case 4: .integer(Int64(try integer(UInt32.self)))
        case 5: .integer(Int64(try integer(Int32.self)))
        case 6: .double(Double(Float(bitPattern: try integer(UInt32.self))))
        case 7: .bool(try bool())
        case 8:
            try text(of: "a metadata string").map { .string($0) }
                ?? .unreadable("a string that is not UTF-8")
        case 9: try array(depth: depth)
        case 10: wide(try integer(UInt64.self))
        case 11: .integer(try integer(Int64.self))
        case 12: .double(Double(bitPattern: try integer(UInt64.self)))
        default: throw wrong(at: offset - 4, "a metadata type from 0 to 12", "\(type)")
        }
    }

    private mutating func bool() throws(CheckpointError) -> Bool {
        let byte = try integer(UInt8.self)
        guard byte <= 1 else { throw wrong(at: offset - 1, "a boolean of 0 or 1", "\(byte)") }
        return byte == 1
    }

    private func wide(_ value: UInt64) -> MetadataValue {
        Int64(exactly: value).map { .integer($0) } ?? .unreadable("the integer \(value)")
    }

    private mutating func array(depth: Int) throws(CheckpointError) -> MetadataValue {
        let type = try integer(UInt32.self)
        let sizes: [UInt32: Int] = [
            0: 1, 1: 1, 2: 2, 3: 2, 4: 4, 5: 4, 6: 4, 7: 1, 8: 8, 9: 12, 10: 8, 11: 8, 12: 8,
        ]
        guard let byteCount = sizes[type] else {
            throw wrong(at: offset - 4, "a metadata type from 0 to 12", "\(type)")
        }
        guard depth < Limits.nestingDepth else {
            throw wrong(at: offset, "at most \(Limits.nestingDepth) levels of arrays", "more")
        }
        let place = offset
        let count = try count(
            of: "array elements", atLeast: byteCount, limit: Limits.checkpointMetadataValueCount)
        valueCount += count
        guard valueCount <= Limits.checkpointMetadataValueCount else {
            throw wrong(
                at: place, "at most \(Limits.checkpointMetadataValueCount) metadata values",
                "\(valueCount)")
        }
        return try elements(count, ofType: type, depth: depth)
    }

    private mutating func elements(_ count: Int, ofType type: UInt32, depth: Int)
        throws(CheckpointError) -> MetadataValue
    {
        switch type {
        case 6, 12:
            var values: [Double] = []
            for _ in 0..<count {
                if case .double(let value) = try value(ofType: type, depth: depth) {
                    values.append(value)
                }
            }
            return .doubles(values)
        case 7:
            var values: [Bool] = []
            for _ in 0..<count { values.append(try bool()) }
            return .bools(values)
        case 8:
            var values: [String] = []
            var brokenIndex: Int?
            for index in 0..<count {
                let text = try text(of: "an array element")
                if text == nil { brokenIndex = brokenIndex ?? index }
                values.append(text ?? "")
            }
            return brokenIndex.map { .unreadable("string \($0) of \(count), which is not UTF-8") }
                ?? .strings(values)
        case 9:
            var values: [MetadataValue] = []
            for _ in 0..<count { values.append(try array(depth: depth + 1)) }
            return .arrays(values)
        default:
            var values: [Int64] = []
            var broken: MetadataValue?
            for _ in 0..<count {
                let value = try value(ofType: type, depth: depth)
                if case .integer(let number) = value {
                    values.append(number)
                } else {
                    broken = value
                }
            }
            return broken ?? .integers(values)
        }
    }
}

// MARK: tensors

extension GGUFReader {
    /// Reads the tensor list that follows a GGUF file's metadata, and checks that the tensors are
    /// within the file, aligned and not overlapping.
    mutating func readTensors(_ metadata: Metadata) throws(CheckpointError) -> [TensorEntry] {
        let alignment = try metadata.integer("general.alignment") ?? 32
        guard alignment >= 8, alignment % 8 == 0, alignment <= 1 << 20 else {
            throw .metadata(
                file: file.name, key: "general.alignment",
                expected: "a multiple of 8 up to 1048576", found: "\(alignment)")
        }
        var tensors: [TensorEntry] = []
        for _ in 0..<tensorCount { tensors.append(try tensor(alignment: alignment)) }
        let dataOffset = (offset + alignment - 1) / alignment * alignment
        try requireEnd(of: tensors, dataOffset: dataOffset, alignment: alignment)
        for index in tensors.indices {
            let range = tensors[index].byteRange
            let (end, overflow) = range.upperBound.addingReportingOverflow(dataOffset)
            guard !overflow, end <= file.region.byteCount else {
                throw .tensor(
                    file: file.name, name: tensors[index].name,
                    expected: "its \(range.count) bytes within the file's \(file.region.byteCount)",
                    found: "offset \(range.lowerBound) from byte \(dataOffset)")
            }
            tensors[index].byteRange = range.lowerBound + dataOffset..<end
        }
        try TensorEntry.requireNoOverlap(tensors, file: file.name)
        return tensors
    }

    /// Throws if a GGUF file is truncated, meaning that its tensors are densely packed but the last
    /// ones extend past its end. Any other out-of-range offset is reported as a bad tensor.
    private func requireEnd(
        of tensors: [TensorEntry], dataOffset: Int, alignment: Int
    ) throws(CheckpointError) {
        let size = file.region.byteCount
        let end = tensors.map(\.byteRange.upperBound).max() ?? 0
        let most = tensors.reduce(0.0) { $0 + Double($1.byteRange.count) + Double(alignment) }
        guard end > 0, Double(end) <= most, most < 0x1p60, end > size - dataOffset else { return }
        throw .cutShort(file: file.name, missingByteCount: end + dataOffset - size)
    }

    private mutating func tensor(alignment: Int) throws(CheckpointError) -> TensorEntry {
        let name = try string(of: "a tensor's name", limit: Limits.checkpointNameByteCount)
        let place = offset
        let dimensionCount = try integer(UInt32.self)
        guard (1...4).contains(dimensionCount) else {
            throw wrong(at: place, "1 to 4 dimensions of '\(name)'", "\(dimensionCount)")
        }
        var shape: [Int] = []
        for _ in 0..<dimensionCount {
            let size = try integer(UInt64.self)
            guard let size = Int(exactly: size) else {
                throw wrong(at: offset - 8, "dimensions of '\(name)' below 2^63", "\(size)")
            }
            shape.insert(size, at: 0)
        }
        let number = try integer(UInt32.self)
        let type = ElementType(ggml: number)
        guard let byteCount = type.byteCount(ofShape: shape) else {
            throw wrong(
                at: place, "a size of '\(name)' below 2^63 in whole blocks of \(type.rawValue)",
                "shape \(shape)")
        }
        let start = try integer(UInt64.self)
        guard let start = Int(exactly: start), start % alignment == 0,
            !start.addingReportingOverflow(byteCount).overflow
        else {
            throw wrong(
                at: offset - 8, "an offset of '\(name)' that is a multiple of \(alignment)",
                "\(start)")
        }
        return TensorEntry(
            name: name, shape: shape, type: type,
            unknownType: type == .unknown ? "GGML's number \(number)" : nil, fileIndex: fileIndex,
            byteRange: start..<start + byteCount)
    }
}
