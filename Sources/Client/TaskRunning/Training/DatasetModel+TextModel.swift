import Chats
public import Datasets
public import TextGeneration
import Tokenizers
import Transformers

extension DatasetModel {
    /// Tokenizes training data for a model as the server tokenizes its requests.
    public init(_ model: TextModel) {
        let traits = ModelTraits(model)
        self.init(
            tokenizer: model.tokenizer, contextLength: model.shape.contextLength,
            template: model.template
        ) {
            traits.templateInput(messages: $0, tools: $1)
        }
    }
}
