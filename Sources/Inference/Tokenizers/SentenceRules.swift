import Checkpoints
import JSON
import Primitives

/// The text preprocessing that the sentence-transformers library applies for embedding models,
/// expressed as tokenizer normalization steps.
extension TokenizerModel {
    /// Adds an embedding model's sentence-transformers settings to its tokenizer: lowercasing, and
    /// the default prompt that is prepended to every input.
    mutating func setSentenceRules(_ checkpoint: Checkpoint) throws(CheckpointError) {
        let pooling = checkpoint.metadata[checkpoint.architecture + ".pooling_type"]
        guard checkpoint.architecture == "bert" || pooling != nil else { return }
        // A reranker's tokenizer encodes a query and a document separately, so it takes no prompt.
        guard pooling != .integer(4) else { return }
        if try Self.lowercases(checkpoint), !normalizations.contains(.lowercased) {
            normalizations.insert(.lowercased, at: 0)
        }
        let file = try checkpoint.json(named: SafetensorsDirectory.promptsFile)
        guard let name = file?["default_prompt_name"]?.string else { return }
        guard let prompt = file?["prompts"]?[name]?.string else {
            throw .metadata(
                file: SafetensorsDirectory.promptsFile, key: "prompts",
                expected: "the prompt '\(name)'",
                found: "no such prompt")
        }
        if !prompt.isEmpty { normalizations.insert(.prefixed(prompt), at: 0) }
    }

    private static func lowercases(_ checkpoint: Checkpoint) throws(CheckpointError) -> Bool {
        for name in SafetensorsDirectory.sentenceFiles {
            if let file = try checkpoint.json(named: name) {
                return file["do_lower_case"]?.bool ?? false
            }
        }
        return false
    }
}
