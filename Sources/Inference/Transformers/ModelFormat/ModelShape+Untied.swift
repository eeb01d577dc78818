extension ModelShape {
    /// Returns the shape of a model whose output head is stored apart from its embedding. Throws if
    /// that is not a valid shape.
    public func withUntiedHead() throws(ModelError) -> ModelShape {
        var own = parts
        own.head.isTied = false
        return try ModelShape(own)
    }
}
