import Checkpoints
import Tensors
import Transformers

/// An adapter's change to one vector or matrix of a stored piece.
struct SectionEdit: Sendable {
    var change: TensorChange
    let rows: SectionRows
}

/// Assigns an adapter's changes to the sections of a model's pieces, checking that each one fits.
struct SectionEdits {
    /// The edits of each piece, by the role of the section.
    private(set) var pieces: [[PieceLayout.Role: SectionEdit]]
    /// The edits of the vision encoder, if it has any.
    private(set) var encoderEdits: EncoderEdits?
    /// Whether a tied embedding and output head come to differ.
    private(set) var untiesHead = false
    /// The number of changed tensors that belong to an encoder which the model doesn't include.
    private(set) var unusedCount = 0
    private let adapter: AdapterFile
    private let shape: ModelShape

    init(
        _ adapter: AdapterFile, shape: ModelShape, layouts: [PieceLayout],
        encoder: (() throws(AdapterError) -> WeightBytes)?
    ) throws(AdapterError) {
        (self.adapter, self.shape) = (adapter, shape)
        pieces = Array(repeating: [:], count: layouts.count)
        // Its checkpoints number their blocks differently from its layers.
        guard shape.architecture != .nemotronH else {
            throw .unsupported("Adapters are not supported for nemotron_h models")
        }
        let architecture = adapter.weights.traits.architecture
        guard adapter.weights.format != .gguf || architecture == shape.architecture.name else {
            throw otherBase(
                "The adapter's architecture is \(adapter.weights.architecture.prefix(80)), but the "
                    + "model's is \(shape.architecture.name)")
        }
        for change in adapter.changes {
            if let name = ggufName(of: change.name) {
                try add(change, named: name, layouts)
                continue
            }
            guard let encoder else {
                unusedCount += 1
                continue
            }
            if encoderEdits == nil {
                encoderEdits = try EncoderEdits(try encoder(), adapter: adapter.weights)
            }
            guard encoderEdits?.add(change, of: adapter.weights) == true else {
                throw AdapterError(
                    "The adapter's change to '\(change.name)' can't be merged into the vision "
                        + "encoder. To merge the text model's changes alone, use a base model that "
                        + "is imported with --text-only.")
            }
        }
        if shape.head.isTied, shape.generatesText { try resolveTie() }
    }

    private func ggufName(of name: String) -> String? {
        guard adapter.weights.format != .gguf else { return name }
        // Gemma 1 runs as Gemma 3, but names its norms as Llama does.
        return Checkpoint.ggufName(
            of: name, architecture: shape.isGemma1 ? "gemma" : shape.architecture.name,
            layerCount: shape.layerCount)
    }

    private mutating func add(_ change: TensorChange, named name: String, _ layouts: [PieceLayout])
        throws(AdapterError)
    {
        let (all, isGGUF) = (
            change.dimensions(in: adapter.weights), adapter.weights.format == .gguf
        )
        guard
            let place = TensorPlace(
                name, rowCount: all[0][0], isGGUF: isGGUF, shape: shape, layouts: layouts),
            shape.generatesText || place.sections[0].role != .head
        else { throw missing(change, named: name) }
        if let wrong = all.first(where: { $0 != place.dimensions }) {
            throw mismatch(change, wrong, place)
        }
        for rows in place.sections {
            let edit = SectionEdit(change: change, rows: rows)
            guard pieces[place.piece].updateValue(edit, forKey: rows.role) == nil else {
                throw .damaged("The adapter changes '\(change.name)' twice")
            }
        }
    }

    // MARK: tied weights

    /// PEFT and llama.cpp apply an update to the embedding or the output head alone, even if the
    /// two are tied. They stay tied only if both are replaced by the same values.
    private mutating func resolveTie() throws(AdapterError) {
        for (role, other) in [
            (PieceLayout.Role.embedding, PieceLayout.Role.head), (.head, .embedding),
        ] {
            guard let edit = pieces[0][role], edit.change.replacesTied,
                pieces[0][other]?.change.replacement == nil
            else { continue }
            let empty = SectionEdit(
                change: TensorChange(name: edit.change.name),
                rows: SectionRows(role: other, count: edit.rows.count))
            pieces[0][other, default: empty].change.replacement = edit.change.replacement
        }
        let (embedding, head) = (pieces[0][.embedding]?.change, pieces[0][.head]?.change)
        if embedding?.update == nil, head?.update == nil,
            try areEqual(embedding?.replacement, head?.replacement)
        {
            pieces[0][.head] = nil
        } else {
            untiesHead = true
        }
    }

    private func areEqual(_ first: String?, _ second: String?) throws(AdapterError) -> Bool {
        guard let first, let second, first != second else { return first == second }
        let weights = adapter.weights
        for rows in weights.tensor(first)?.rowBatches ?? []
        where try weights.values(first, rows: rows) != weights.values(second, rows: rows) {
            return false
        }
        return true
    }

    // MARK: errors

    private func otherBase(_ cause: String) -> AdapterError {
        let base = adapter.baseName.map { ", \($0)" } ?? ""
        return AdapterError("\(cause). Merge it into the model that it was trained on\(base).")
    }

    private func missing(_ change: TensorChange, named name: String) -> AdapterError {
        let words = name.split(separator: ".")
        if words.count > 1, words[0] == "blk", let layer = Int(words[1]), layer >= shape.layerCount
        {
            return otherBase(
                "The adapter changes '\(change.name)', but the model has \(shape.layerCount) layers"
            )
        }
        if name.hasSuffix(".bias") {
            return otherBase("The adapter changes '\(change.name)', but the model has no such bias")
        }
        return .unsupported(
            "The adapter changes '\(change.name)' in a \(shape.architecture.name) model")
    }

    private func mismatch(_ change: TensorChange, _ found: [Int], _ place: TensorPlace)
        -> AdapterError
    {
        let isTable = [.embedding, .head].contains(place.sections[0].role)
        guard !isTable || found.dropFirst() != place.dimensions.dropFirst() else {
            return .unsupported(
                "The adapter changes the vocabulary from \(place.dimensions[0]) to \(found[0]) "
                    + "tokens")
        }
        return otherBase(
            "The adapter needs the shape \(found) for '\(change.name)', but the model has "
                + "\(place.dimensions)")
    }
}
