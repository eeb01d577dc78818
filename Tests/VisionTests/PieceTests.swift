import Checkpoints
import Images
import Tensors
import TestModels
import Testing
import Vision

@Suite(.reference) struct `a vision encoder's piece` {
    @Test(arguments: VisionModel.names) func `is the same from both file formats`(name: String)
        throws
    {
        let isSame = try VisionModel(name).piece() == VisionModel(name, isGGUF: true).piece()
        #expect(isSame)
    }

    @Test func `comes from mmproj files of every type`() throws {
        let model = VisionModel("qwen3vl", isGGUF: true)
        let usual = try model.piece()
        for type in ["F32", "BF16"] {
            let isSame = try model.piece(projector: model.bytes("projectors/\(type).gguf")) == usual
            #expect(isSame)
        }
        let quantized = try model.piece(projector: model.bytes("projectors/Q8_0.gguf"))
        #expect(quantized.count < usual.count * 2 / 3)
        let encoder = try VisionEncoder(WeightBytes(copying: quantized))
        let values = encoder.features(of: try picture("wide"), tokenLimit: nil).tiles[0]
        #expect(error(values, try model.reference().cases[0].features) < 0.03)
    }

    @Test func `comes from older mmproj files and shorter vocabularies`() throws {
        let model = VisionModel("gemma3", isGGUF: true)
        let swapped = try model.bytes("gguf/mmproj-model.gguf").renamingMLPLayers()
        let isSame = try model.piece(projector: swapped) == model.piece()
        #expect(isSame)
        let text = try model.bytes("gguf/model.gguf").replacing(text: "soft_tok", with: "hard_tok")
        let piece = try model.piece(
            text: GGUF.open(NamedRegion(name: "model.gguf", region: Region(text))))
        #expect(try VisionEncoder(WeightBytes(copying: piece)).imageToken == "<pad>")
    }

    @Test func `comes from Gemma 3 as transformers 5 saves it`() throws {
        let model = VisionModel("gemma3")
        // Spaces keep the size of the safetensors header.
        let name = String(repeating: " ", count: 13) + #""vision_tower."#
        let files = try model.checkpoint().files.map { file in
            let bytes = file.region.bytes.replacing(
                text: #""vision_tower.vision_model."#, with: name)
            return NamedRegion(name: file.name, region: Region(bytes))
        }
        let text = try SafetensorsDirectory.open(files, name: "gemma3")
        #expect(text.visionTensors.contains { $0.name == "vision_tower.post_layernorm.bias" })
        let isSame = try model.piece(text: text) == model.piece()
        #expect(isSame)
    }

    @Test(arguments: [
        ("qwen3vl", "qwen3vl", "qwen3vl_merger", "qwen2vl_merger", "'qwen2vl_merger' is not supp"),
        ("gemma3", "gemma4", "-", "-", "found that of a Gemma 4 model. Use the mmproj file"),
        ("qwen35", "qwen3vl", "-", "-", "found that of a model with 2 DeepStack layers"),
        ("smolvlm", "mistral3", "-", "-", "found that of a model with the token [IMG]"),
        ("mistral3", "mistral3", "patch_merger", "patch_absent", "'Pixtral 12B' is not supported"),
        ("gemma3", "gemma3", "1.ln2.bias", "1.ln2.lost", "'v.blk.1.ln2.bias': expected a tensor"),
        ("gemma4-e", "gemma4-e", "0.attn_q.input_min", "0.attn_q.input_low", "an extra tensor"),
    ])
    func `is refused for an mmproj file that does not fit`(
        name: String, other: String, old: String, new: String, message: String
    ) throws {
        let file = try VisionModel(other).bytes("gguf/mmproj-model.gguf")
        let error = #expect(throws: CheckpointError.self) {
            try VisionModel(name, isGGUF: true).piece(
                projector: file.replacing(text: old, with: new))
        }
        #expect(error?.description.contains(message) == true, "\(error?.description ?? "")")
    }

    @Test(arguments: [
        (#"{"resample": 0}"#, "key 'resample': expected an integer from 1 to 3"),
        (#"{"image_std": [1, 0, 1]}"#, "pixel normalization is out of range"),
        (#"{"max_image_size": {"longest_edge": 64}}"#, "longest_edge': expected 32"),
    ])
    func `is refused for settings that it cannot follow`(json: String, message: String) throws {
        let name = "preprocessor_config.json"
        let text = try ReferenceModels.directory(
            "vision/smolvlm/hf", without: [name], adding: [(name, json)])
        let error = #expect(throws: CheckpointError.self) {
            try VisionModel("smolvlm").piece(text: text)
        }
        #expect(error?.description.contains(message) == true, "\(error?.description ?? "")")
    }

    @Test(arguments: ["smolvlm", "qwen35", "mistral3", "gemma3", "gemma4-e"])
    func `is refused or works, whatever its header says`(name: String) throws {
        let piece = try VisionModel(name).piece()
        for count in [0, 3, 60, 100, piece.count - 64] {
            #expect(throws: VisionError.self) {
                try VisionEncoder(WeightBytes(copying: Array(piece.prefix(count))))
            }
        }
        let (image, kernels) = (try picture("tall"), Kernels(level: .detected))
        var changes: [(Int, UInt8)] = []
        for index in 0..<112 {
            for value: UInt8 in [0, 255, piece[index] &+ 1] { changes.append((index, value)) }
        }
        for (index, value) in changes {
            var changed = piece
            changed[index] = value
            guard value != piece[index],
                let encoder = try? VisionEncoder(WeightBytes(copying: changed))
            else { continue }
            let usual = encoder.plan(for: image.size, tokenLimit: nil)
            #expect(encoder.tokenCount(ofTile: usual.tileSize) != nil)
            // Only the bytes before the floating-point settings can change a dimension.
            guard index < 52 else { continue }
            let tile = encoder.tiles(of: image, encoder.plan(for: image.size, tokenLimit: 1))[0]
            #expect(encoder.encode(tile, kernels: kernels)?.allSatisfy(\.isFinite) == true)
        }
    }
}

extension [UInt8] {
    /// Swaps the names of the two MLP layers in a small mmproj file.
    fileprivate func renamingMLPLayers() -> [UInt8] {
        func entry(_ name: String) -> String {
            String(decoding: [UInt8(name.utf8.count), 0, 0, 0, 0, 0, 0, 0], as: UTF8.self) + name
        }
        var bytes = self
        for (layer, suffix) in [(0, "weight"), (0, "bias"), (1, "weight"), (1, "bias")] {
            let (up, down) = (
                "v.blk.\(layer).ffn_up.\(suffix)", "v.blk.\(layer).ffn_down.\(suffix)"
            )
            for (old, new) in [(up, "swapped"), (down, up), ("swapped", down)] {
                bytes = bytes.replacing(text: entry(old), with: entry(new))
            }
        }
        return bytes
    }
}
