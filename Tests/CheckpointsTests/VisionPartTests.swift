import Checkpoints
import ModelFiles
import Testing

/// Tests how the files of multimodal models are split into a text model and a vision encoder.
struct VisionPartTests {
    @Test(arguments: ["idefics3", "smolvlm"], ["chat_template.json", "processor_config.json"])
    func `SmolVLM is a Llama with its processor's template`(type: String, file: String) throws {
        var builder = DirectoryBuilder()
        builder.configuration = #"{"model_type": "\#(type)", "text_config": {}}"#
        builder.tensors = [
            ("model.text_model.norm.weight", [2]), ("lm_head.weight", [2, 2]),
            ("model.vision_model.post_layernorm.bias", [2]), ("model.connector.proj.weight", [2]),
        ]
        builder.others = [
            ("tokenizer_config.json", #"{"chat_template": "blind"}"#),
            (file, #"{"chat_template": "seeing"}"#),
        ]
        let checkpoint = try builder.open()
        #expect(checkpoint.architecture == "llama" && checkpoint.tensors.count == 2)
        #expect(checkpoint.tensor("output_norm.weight") != nil)
        #expect(checkpoint.metadata["tokenizer.chat_template"] == .string("seeing"))
        let names = try checkpoint.visionPart()?.tensors.map(\.name)
        #expect(names == ["vision_model.post_layernorm.bias", "connector.proj.weight"])
    }

    @Test(arguments: [true, false])
    func `Qwen3-VL's experts are read in either layout`(isTransposed: Bool) throws {
        var builder = DirectoryBuilder()
        builder.configuration =
            #"{"model_type": "qwen3_vl_moe", "text_config": {"hidden_size": 3}}"#
        let name = "model.language_model.layers.0.mlp.experts.gate_up_proj"
        builder.tensors = [(name, isTransposed ? [1, 3, 2] : [1, 2, 3])]
        let checkpoint = try builder.open()
        // The builder writes (offset mod 31) / 8 - 1.
        let places = try checkpoint.floats("blk.0.ffn_gate_up_exps.weight").map {
            Int(8 * ($0 + 1))
        }
        #expect(places == (isTransposed ? [0, 2, 4, 1, 3, 5] : [0, 1, 2, 3, 4, 5]))
        #expect(checkpoint.metadata["qwen3moe.expert_weights_norm"] == .bool(true))
    }
}
