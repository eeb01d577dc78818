import Tensors

/// Reads a tensor's rows as bytes of its element type, undoing any reordering in the file.
struct StoredRows {
    private let entry: TensorEntry
    private let region: Region
    /// The contiguous ranges of a row's elements in the file, relative to the row's offset. Empty
    /// if the whole row is contiguous.
    private let runs: [Range<Int>]
    private let scales: Region?

    init(of entry: TensorEntry, in checkpoint: Checkpoint) {
        self.entry = entry
        region = checkpoint.files[entry.fileIndex].region
        scales = entry.scales.map { checkpoint.files[$0.fileIndex].region }
        runs = entry.arrangement.map { $0.columns.runs(count: entry.columnCount) } ?? []
    }

    /// Calls `body` with the bytes of one row of a checkpoint tensor. The pointer must not escape.
    func withBytes<Result>(
        ofRow row: Int, _ body: (UnsafeRawBufferPointer) -> Result
    ) -> Result {
        if let scales, let own = entry.scales {
            if own.block != nil { return unsafe scaled(row).withUnsafeBytes(body) }
            let row = joined(row, scales, own.byteRange.lowerBound)
            return unsafe row.withUnsafeBytes(body)
        }
        let block = entry.type.block
        let byteCount = entry.rowByteCount
        var start = entry.byteRange.lowerBound
        if let rows = entry.arrangement?.rows {
            start += rows(row) / block.elementCount * block.byteCount
        } else {
            start += row * byteCount
        }
        guard !runs.isEmpty else {
            return unsafe region.withUnsafeBytes(in: start..<start + byteCount, body)
        }
        var gathered: [UInt8] = []
        gathered.reserveCapacity(byteCount)
        for run in runs {
            let first = start + run.lowerBound * block.byteCount
            region.append(bytesIn: first..<first + run.count * block.byteCount, to: &gathered)
        }
        return unsafe gathered.withUnsafeBytes(body)
    }

    /// Returns an FP8 row in the blocks of the FP8 weight format: a Float32 scale, then the bytes
    /// that share it. The tensor must fit such blocks.
    func float8Blocks(ofRow row: Int) -> [UInt8] {
        let count = WeightFormat.float8.blockInputCount
        var blocks: [UInt8] = []
        forEachScale(ofRow: row) { scale, bytes in
            for start in stride(from: 0, to: bytes.count, by: count) {
                blocks += (0..<4).map { UInt8(truncatingIfNeeded: scale.bitPattern >> (8 * $0)) }
                blocks += bytes[start..<start + count]
            }
        }
        return blocks
    }

    /// Dequantizes an FP8 row by multiplying each element by its block's scale.
    private func scaled(_ row: Int) -> [UInt32] {
        var values: [UInt32] = []
        values.reserveCapacity(entry.columnCount)
        forEachScale(ofRow: row) { scale, bytes in
            for byte in bytes {
                values.append((eightBitFloats[Int(byte)] * scale).bitPattern.littleEndian)
            }
        }
        return values
    }

    /// Calls `body` with each stretch of an FP8 row that has one scale, in column order.
    private func forEachScale(ofRow row: Int, _ body: (Float, [UInt8]) -> Void) {
        guard let scales, let own = entry.scales, let block = own.block else { return }
        let start = entry.arrangement?.rows(row) ?? row * entry.columnCount
        let scaleStart = own.byteRange.lowerBound
        for run in runs.isEmpty ? [0..<entry.columnCount] : runs {
            var place = start + run.lowerBound
            let end = start + run.upperBound
            while place < end {
                let (index, count) = block.scale(at: place)
                let bits =
                    block.type == .f32
                    ? scales.integer(UInt32.self, at: scaleStart + 4 * index)
                    : UInt32(scales.integer(UInt16.self, at: scaleStart + 2 * index)) << 16
                let first = entry.byteRange.lowerBound + place
                let next = min(place + count, end)
                body(Float(bitPattern: bits), region.bytes(in: first..<first + next - place))
                place = next
            }
        }
    }

    /// Repacks an MXFP4 row in GGUF's layout: each block has its scale, then 16 bytes with elements
    /// 0 … 15 in the low nibbles and 16 … 31 in the high ones. Hugging Face checkpoints pack
    /// adjacent elements into each byte instead.
    private func joined(_ row: Int, _ scales: Region, _ scaleStart: Int) -> [UInt8] {
        let first = (entry.arrangement?.rows(row) ?? row * entry.columnCount) / 32
        let count = entry.columnCount / 32
        let start = entry.byteRange.lowerBound + 16 * first
        let numbers = region.bytes(in: start..<start + 16 * count)
        let own = scales.bytes(in: scaleStart + first..<scaleStart + first + count)
        var row: [UInt8] = []
        row.reserveCapacity(17 * count)
        for block in 0..<count {
            row.append(own[block])
            for pair in 16 * block..<16 * block + 8 {
                let (low, high) = (numbers[pair], numbers[pair + 8])
                row.append(low & 15 | high << 4)
                row.append(low >> 4 | high & 0xF0)
            }
        }
        return row
    }
}

extension Places {
    /// Returns the file offsets of a reordered tensor's first `count` columns as contiguous ranges,
    /// or an empty array if the columns are not reordered.
    func runs(count: Int) -> [Range<Int>] {
        guard self != Places() else { return [] }
        var runs: [Range<Int>] = []
        for index in 0..<count {
            let place = self(index)
            if let last = runs.last, last.upperBound == place {
                runs[runs.count - 1] = last.lowerBound..<place + 1
            } else {
                runs.append(place..<place + 1)
            }
        }
        return runs
    }
}
