import Checkpoints
import ModelFiles
import Testing

/// Tests FP8 matrices with separate scale tensors.
struct EightBitTests {
    /// Builds a directory with a 4 x 3 query matrix for one head, in 2 x 2 blocks.
    private static func folder(
        _ fields: String, scaleShape: [Int], scales: [Float], type: String = "ministral3",
        scaleSuffix: String = "_scale_inv"
    ) throws(CheckpointError) -> Checkpoint {
        // The smallest value, 1, the largest value, 2^-6, -1 and others.
        let matrix: [UInt8] = [
            0x01, 0x38, 0x7E, 0x08, 0xB8, 0x40, 0x00, 0x30, 0x3C, 0x39, 0xC0, 0x48,
        ]
        let name = "model.layers.0.self_attn.q_proj.weight"
        let end = 12 + 4 * scales.count
        let header =
            "{\"\(name)\":{\"dtype\":\"F8_E4M3\",\"shape\":[4,3],\"data_offsets\":[0,12]},"
            + "\"\(name)\(scaleSuffix)\":{\"dtype\":\"F32\",\"shape\":\(scaleShape),"
            + "\"data_offsets\":[12,\(end)]}}"
        let bytes = matrix + scales.flatMap { GGUFBuilder.integer($0.bitPattern) }
        let configuration =
            "{\"model_type\":\"\(type)\",\"head_dim\":4,\"num_hidden_layers\":1,"
            + "\"quantization_config\":{\"quant_method\":\"fp8\"\(fields)}}"
        return try SafetensorsDirectory.open(
            [
                NamedRegion(name: "config.json", region: Region(Array(configuration.utf8))),
                NamedRegion(
                    name: "model.safetensors",
                    region: Region(DirectoryBuilder.file(header: header, bytes))),
            ], name: "made")
    }

    @Test(arguments: ["ministral3", "llama", "mistral"])
    func `each number is multiplied by the scale of its block`(type: String) throws {
        let checkpoint = try Self.folder(
            ",\"weight_block_size\":[2,2]", scaleShape: [2, 2], scales: [1, 2, 4, 8], type: type)
        // The rows are permuted for interleaved RoPE: 0 2 1 3.
        let numbers: [Float] = [
            0x1p-9, 1, 2 * 448, 4 * 0, 4 * 0.5, 8 * 1.5, 0x1p-6, -1, 2 * 2, 4 * 1.125, 4 * -2,
            8 * 4,
        ]
        #expect(try checkpoint.floats("blk.0.attn_q.weight") == numbers)
        #expect(try checkpoint.halves("blk.0.attn_q.weight", rows: 3..<4).count == 3)
    }

    @Test(arguments: ["qwen2", "qwen3", "qwen3_moe"])
    func `Qwen's folders with numbers of eight bits are read, too`(type: String) throws {
        let checkpoint = try Self.folder(
            ",\"weight_block_size\":[2,2]", scaleShape: [2, 2], scales: [1, 2, 4, 8], type: type)
        let row = try checkpoint.floats("blk.0.attn_q.weight", rows: 1..<2)
        #expect(row == [0x1p-6, -1, 4])
    }

    @Test func `a matrix without its scales is named`() {
        let error = #expect(throws: CheckpointError.self) {
            try Self.folder("", scaleShape: [1], scales: [1], scaleSuffix: "_other")
        }
        #expect(error?.description.contains("q_proj.weight': expected FP8 scales") == true)
    }

    /// Builds a directory with a 2 x 128 matrix in which each scale covers `blockWidth` columns.
    private static func wideFolder(blockWidth: Int, scales: [Float]) throws -> Checkpoint {
        let name = "model.layers.0.mlp.up_proj.weight"
        let header =
            "{\"\(name)\":{\"dtype\":\"F8_E4M3\",\"shape\":[2,128],\"data_offsets\":[0,256]},"
            + "\"\(name)_scale_inv\":{\"dtype\":\"F32\",\"shape\":[2,\(128 / blockWidth)],"
            + "\"data_offsets\":[256,\(256 + 4 * scales.count)]}}"
        let bytes = wideMatrix + scales.flatMap { GGUFBuilder.integer($0.bitPattern) }
        let configuration =
            "{\"model_type\":\"llama\",\"head_dim\":4,\"num_hidden_layers\":1,"
            + "\"quantization_config\":{\"quant_method\":\"fp8\","
            + "\"weight_block_size\":[1,\(blockWidth)]}}"
        let weights = Region(DirectoryBuilder.file(header: header, bytes))
        return try SafetensorsDirectory.open(
            [
                NamedRegion(name: "config.json", region: Region(Array(configuration.utf8))),
                NamedRegion(name: "model.safetensors", region: weights),
            ], name: "made")
    }

    private static let wideMatrix = (0..<256).map { (index: Int) -> UInt8 in
        UInt8(index * 37 % 127) | (index % 2 == 0 ? 0 : 0x80)
    }
    private let wideName = "blk.0.ffn_up.weight"

    @Test func `a matrix keeps its bytes, and each block of 64 gets its scale`() throws {
        var checkpoint = try Self.wideFolder(blockWidth: 128, scales: [0.25, 0.003])
        let scale = GGUFBuilder.integer(Float(0.003).bitPattern)
        let expected = [128..<192, 192..<256].flatMap { scale + Self.wideMatrix[$0] }
        #expect(try checkpoint.storedBytes(wideName, rows: 1..<2) == expected)
        #expect(checkpoint.conversions(keepsMXFP4: false).map(\.to) == [.f8e4m3])
        checkpoint.storagePolicy = .compatible
        #expect(checkpoint.conversions(keepsMXFP4: false).map(\.to) == [.f16])
    }

    @Test func `a matrix with a scale for fewer than 64 weights becomes Float16`() throws {
        let checkpoint = try Self.wideFolder(blockWidth: 32, scales: (1...8).map(Float.init))
        #expect(try checkpoint.storedBytes(wideName, rows: 0..<2).count == 2 * 256)
    }

    @Test(arguments: [Float.nan, .infinity, 1e6])
    func `a weight that Float16 can't hold is an error that names the tensor`(scale: Float) throws {
        let checkpoint = try Self.wideFolder(blockWidth: 128, scales: [1, scale])
        let error = failure { () throws(CheckpointError) in
            try checkpoint.storedBytes(wideName, rows: 0..<2)
        }
        #expect(try #require(error).description.contains(wideName))
    }

    @Test func `a matrix may have one scale`() throws {
        let checkpoint = try Self.folder(
            ",\"weight_block_size\":null", scaleShape: [], scales: [0.5])
        #expect(
            try checkpoint.floats("blk.0.attn_q.weight", rows: 0..<1) == [0x1p-10, 0.5, 224])
    }

    @Test func `scales that do not fit are refused`() {
        let few = failure { () throws(CheckpointError) in
            try Self.folder(",\"weight_block_size\":[2,2]", scaleShape: [2, 1], scales: [1, 2])
        }
        #expect(few.map { "\($0)" }?.contains("scales of shape [2, 2]") == true)
        let none = failure { () throws(CheckpointError) in
            try Self.folder(",\"weight_block_size\":[0,2]", scaleShape: [1], scales: [1])
        }
        #expect(none.map { "\($0)" }?.contains("in blocks") == true)
        // gpt-oss supports MXFP4 but not FP8.
        let other = failure { () throws(CheckpointError) in
            try Self.folder("", scaleShape: [1], scales: [1], type: "gpt_oss")
        }
        #expect(other == .quantized(file: "config.json", found: "fp8"))
    }
}
