import Primitives
import Tensors

/// The parts of the forward pass in which image tokens differ from text.
extension Forward {
    /// Returns a layer's RoPE table for one request's tokens in a batch, and the first token's
    /// entry in it. Returns nil if the layer has no RoPE.
    func rotation(
        of part: Batch.Part, modelLayer: Int
    ) -> (table: RotaryTable, firstPosition: Int)? {
        guard let table = rotations.table(layer: modelLayer, isLong: isLong(part.cache)) else {
            return nil
        }
        let position = part.cache.positionCount
        let own = part.imageValues?.rotations(from: table, firstPosition: position)
        return own.map { ($0, 0) } ?? (table, position)
    }

    /// Returns the end of the run of a request's tokens, from `first` on, that attend alike in a
    /// layer: either causally, or all up to the last token of their image (`seesAhead`).
    func attentionRun(
        of part: Batch.Part, from first: Int, modelLayer: Int
    ) -> (end: Int, seesAhead: Bool) {
        guard let values = part.imageValues, shape.attendsWithinImages(layer: modelLayer) else {
            return (part.rowCount, false)
        }
        let seesAhead = values.isJoinedToNext(row: first)
        let change = (first..<part.rowCount).first { values.isJoinedToNext(row: $0) != seesAhead }
        return (change.map { seesAhead ? $0 + 1 : $0 } ?? part.rowCount, seesAhead)
    }

    /// Whether any token of a batch attends to a later one in a layer.
    func seesAhead(in batch: Batch, modelLayer: Int) -> Bool {
        guard shape.attendsWithinImages(layer: modelLayer) else { return false }
        return batch.parts.contains { part in
            (0..<part.rowCount).contains { part.imageValues?.isJoinedToNext(row: $0) == true }
        }
    }

    /// Whether one of a stage's layers adds DeepStack features to any request of a batch.
    func addsFeatures(_ layer: Int, to batch: [Segment]) -> Bool {
        batch.contains {
            $0.imageValues != nil && $0.cache.layers.lower + layer < shape.images.featureLayerCount
        }
    }

    /// Adds the vision encoder's features for one of a stage's layers to that layer's output
    /// (DeepStack).
    func addFeatures(_ layer: Int, to hidden: inout FloatBuffer, _ batch: Batch) {
        guard addsFeatures(layer, to: batch.segments) else { return }
        for part in batch.parts {
            part.imageValues?.addFeatures(
                ofLayer: part.cache.layers.lower + layer, rows: part.skippedCount..<part.rowCount,
                to: &hidden, at: part.firstOutput)
        }
    }
}
