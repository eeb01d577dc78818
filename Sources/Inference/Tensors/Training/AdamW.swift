import CKernels

/// The AdamW optimizer (Loshchilov and Hutter 2019) with PyTorch's default constants. Gradients are
/// clipped to a norm of 1, as in transformers' `Trainer`.
public struct AdamW: Sendable {
    private static let (beta1, beta2, epsilon, weightDecay) = (0.9, 0.999, 1e-8, 0.01)

    package var firstMoment: [Float]
    package var secondMoment: [Float]
    /// Each beta to the power of the number of updates, by repeated multiplication.
    package var powers = (first: 1.0, second: 1.0)

    public init(parameterCount: Int) {
        firstMoment = Array(repeating: 0, count: parameterCount)
        secondMoment = Array(repeating: 0, count: parameterCount)
    }

    /// Takes one step against the mean of `tokenCount` tokens' gradients, given their sum.
    public mutating func update(
        _ parameters: inout [Float], gradient: [Float], tokenCount: Int, learningRate: Float
    ) {
        precondition(parameters.count == gradient.count && gradient.count == firstMoment.count)
        powers = (powers.first * Self.beta1, powers.second * Self.beta2)
        let norm = unsafe bored_sum_of_squares(gradient, gradient.count).squareRoot()
        let rate = Double(learningRate)
        let constants = bored_adam(
            gradient_scale: Float(1 / max(norm, Double(tokenCount))), beta1: Float(Self.beta1),
            beta2: Float(Self.beta2), epsilon: Float(Self.epsilon),
            decay: Float(1 - rate * Self.weightDecay), step_size: Float(rate / (1 - powers.first)),
            correction: Float((1 - powers.second).squareRoot()))
        // All four arrays have the same length.
        unsafe bored_adam_update(
            constants, gradient, gradient.count, &firstMoment, &secondMoment, &parameters)
    }
}
