import Chats

extension ModelTraits {
    /// Finds the model that a client's name refers to.
    static func named(
        _ name: String, in models: [ModelTraits]
    ) throws(GatewayError) -> ModelTraits {
        if let model = models.model(meantBy: name) { return model }
        throw GatewayError(.unknownModel(name: name, available: models.map(\.name)))
    }
}

extension [ModelTraits] {
    /// These models, renamed so that their names are unique. A model whose name is already taken is
    /// listed under its digest, which clients can also request.
    var withNamesOfTheirOwn: [ModelTraits] {
        var names: Set<String> = []
        return map { model in
            var model = model
            if !names.insert(model.name).inserted { model.name = model.digest }
            return model
        }
    }
}
