import Tensors

/// Reads a tensor's rows as bytes of its element type, undoing any reordering in the file.
struct StoredRows {
    private let entry: TensorEntry
    private let region: Region
    /// The contiguous ranges of a row's elements in the file, relative to the row's offset. Empty
    /// if the whole row is contiguous.
    private let runs: [Range<Int>]
    private let scales: Region?
    private let matrixScales: Region?
    private let divisor: Region?

    init(of entry: TensorEntry, in checkpoint: Checkpoint) {
        self.entry = entry
        region = checkpoint.files[entry.fileIndex].region
        scales = entry.scales.map { checkpoint.files[$0.fileIndex].region }
        matrixScales = entry.matrixScales.map { checkpoint.files[$0.fileIndex].region }
        divisor = entry.matrixScales?.divisor.map { checkpoint.files[$0.fileIndex].region }
        runs = entry.arrangement.map { $0.columns.runs(count: entry.columnCount) } ?? []
    }

    /// Calls `body` with the bytes of one row of a checkpoint tensor. The pointer must not escape.
    func withBytes<Result>(
        ofRow row: Int, _ body: (UnsafeRawBufferPointer) -> Result
    ) -> Result {
        guard entry.type == .nvfp4 else { return unsafe withGGMLBytes(ofRow: row, body) }
        let blocks = unsafe withGGMLBytes(ofRow: row) { unsafe Array($0) }
        return unsafe withMatrixScale(blocks, row: row).withUnsafeBytes(body)
    }

    private func withGGMLBytes<Result>(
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
                blocks += scale.littleEndianBytes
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
                let scale = block.scale(
                    in: scales, at: scaleStart + block.type.block.byteCount * index)
                let first = entry.byteRange.lowerBound + place
                let next = min(place + count, end)
                body(scale, region.bytes(in: first..<first + next - place))
                place = next
            }
        }
    }

    /// Repacks an FP4 row in GGUF's layout. A block has the scales of its groups and then their
    /// weights, with a group's first half in the low nibbles and its second half in the high ones.
    /// Hugging Face checkpoints pack adjacent elements into each byte instead.
    private func joined(_ row: Int, _ scales: Region, _ scaleStart: Int) -> [UInt8] {
        let groupSize = entry.type == .mxfp4 ? 32 : 16
        let rowStart = entry.arrangement?.rows(row) ?? row * entry.columnCount
        var (numbers, own): ([UInt8], [UInt8]) = ([], [])
        for run in runs.isEmpty ? [0..<entry.columnCount] : runs {
            let place = rowStart + run.lowerBound
            let (first, scale) = (
                entry.byteRange.lowerBound + place / 2, scaleStart + place / groupSize
            )
            region.append(bytesIn: first..<first + run.count / 2, to: &numbers)
            scales.append(bytesIn: scale..<scale + run.count / groupSize, to: &own)
        }
        let (groupsPerBlock, half) = (entry.type.block.elementCount / groupSize, groupSize / 4)
        var row: [UInt8] = []
        row.reserveCapacity(numbers.count + own.count)
        for group in own.indices {
            if group % groupsPerBlock == 0 { row += own[group..<group + groupsPerBlock] }
            for pair in 2 * half * group..<2 * half * group + half {
                let (low, high) = (numbers[pair], numbers[pair + half])
                row.append(low & 15 | high << 4)
                row.append(low >> 4 | high & 0xF0)
            }
        }
        return row
    }

    /// Puts the matrix's scale before each GGML block of an NVFP4 row, as the weight format has it.
    private func withMatrixScale(_ blocks: [UInt8], row: Int) -> [UInt8] {
        var scale: Float = 1
        if let own = entry.matrixScales, let matrixScales {
            let index = row / (entry.rowCount / (own.byteRange.count / 4))
            let bits = matrixScales.integer(UInt32.self, at: own.byteRange.lowerBound + 4 * index)
            scale = own.areInverse ? 1 / Float(bitPattern: bits) : Float(bitPattern: bits)
            if let divisor, let start = own.divisor?.byteRange.lowerBound {
                scale /= Float(bitPattern: divisor.integer(UInt32.self, at: start))
            }
        }
        let (size, first) = (entry.type.block.byteCount, scale.littleEndianBytes)
        var row: [UInt8] = []
        for start in stride(from: 0, to: blocks.count, by: size) {
            row += first
            row += blocks[start..<start + size]
        }
        return row
    }
}

extension Float {
    var littleEndianBytes: [UInt8] {
        (0..<4).map { UInt8(truncatingIfNeeded: bitPattern >> (8 * $0)) }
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
