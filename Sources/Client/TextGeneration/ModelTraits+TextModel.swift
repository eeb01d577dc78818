public import Chats
import JSON
import Tokenizers
import Transformers

extension ModelTraits {
    /// The traits of an opened model, with the restrictions of its chat template.
    public init(_ model: TextModel) {
        self.init(model.manifest, chatTemplate: model.tokenizer.model.effectiveTemplate)
        advisedSampling = SamplingOverrides(model.advisedSampling.completed(for: model.shape))
        lacksTemplate = model.template == nil
        ignoresTools =
            model.tokenizer.model.toolTemplate == nil && chatTemplate?.contains("tools") != true
        guard !lacksTemplate else { return }
        probeTemplate { try? model.render($0, tools: $1, documents: .null, others: $2) }
    }
}
