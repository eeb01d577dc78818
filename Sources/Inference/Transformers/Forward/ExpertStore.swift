public import Tensors

/// The source of one layer's routed experts, when only some of them are in memory. A step announces
/// its experts, and then uses them in ascending order. The results have the same bits either way.
public protocol ExpertStore: AnyObject, Sendable {
    /// Starts to fetch the experts of a new step, given the number of tokens routed to each.
    func expect(_ tokenCount: (Int) -> Int)

    /// Gives up the experts below `first`, and waits until the step's next expert is in memory.
    ///
    /// - Returns: the end of the range from `first` in which all of the step's experts are.
    func wait(from first: Int) -> Int

    /// Returns the copy in memory of a matrix of an expert that `wait` has reported.
    func locate(_ matrix: PanelMatrix, of expert: Int) -> PanelMatrix
}

extension LayerWeights {
    /// Where each routed expert's matrices lie in the layer's piece. Empty in a dense layer.
    public var expertByteRanges: [Range<Int>] {
        guard experts != nil else { return [] }
        return feedForwards.map { $0.input[0].byteRange.lowerBound..<$0.down.byteRange.upperBound }
    }

    public mutating func takeExperts(from store: any ExpertStore) { experts?.store = store }
}

extension ModelShape {
    /// The memory that a layer takes if only `percent` of it stays there, and its other experts are
    /// read from disk. It is at least enough for everything else and for one token's experts.
    ///
    /// - Parameter byteCount: the size of the layer's piece.
    public func residentByteCount(ofLayer layer: Int, byteCount: Int, percent: Int) -> Int {
        let expertCount = feedForward.expertCount(ofLayer: layer)
        guard expertCount > 0 else { return byteCount }
        var (all, routed) = (0, 0)
        for section in PieceLayout.layer(layer, of: self).sections {
            all += section.byteCount
            if [.gate, .up, .down].contains(section.role) { routed += section.byteCount }
        }
        // Files commonly spend up to three times as many bits on the other weights as on experts.
        let others = 3 * (all - routed)
        let least = others + routed / expertCount * feedForward.experts.usedCount
        let share = max(Double(percent) / 100, Double(least) / Double(others + routed))
        return min(byteCount, Int((Double(byteCount) * share).rounded(.up)))
    }
}
