/// The error for an embedding, logits or a perplexity that contains NaN or infinity.
public struct NotFiniteError: Error, CustomStringConvertible {
    private let model: String

    public init(model: String) { self.model = model }

    public var description: String {
        "\(model) produced NaN or infinity on this computer. Its weights may be damaged, or it "
            + "overflows on this input. Get another copy or another quantization of the model."
    }
}
