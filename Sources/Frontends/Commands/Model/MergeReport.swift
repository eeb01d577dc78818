import Adapters
import JSON
import Primitives
import Store
import Tensors
import Wire

/// Describes a model into which an adapter was merged.
enum MergeReport {
    /// What the user may not expect of a merged model.
    static func notes(on model: MergedModel, of adapter: AdapterFile) -> [String] {
        func letters(_ name: String) -> String {
            (name.split(separator: "/").last ?? "").lowercased().filter {
                $0.isLetter || $0.isNumber
            }
        }
        let (merge, base) = (model.merge, model.base.name)
        var notes: [String] = []
        if let trained = adapter.baseName, letters(trained) != letters(base),
            letters(trained) != model.baseRepository.map(letters)
        {
            notes.append(
                "The adapter was trained on \(trained). It works as intended only if \(base) is "
                    + "that model.")
        }
        if merge.replacesTokenizer {
            notes.append(
                "The merged model has the adapter's chat template and special tokens, instead of "
                    + "those of \(base).")
        }
        if merge.untiesHead {
            notes.append("The adapter unties the output head, so it is stored as its own matrix.")
        }
        if merge.unusedTensorCount > 0 {
            notes.append(
                "The adapter's changes outside the text model, such as to a vision encoder, are "
                    + "left out.")
        }
        if merge.changedFormats.isEmpty {
            notes.append("The adapter's updates are all zero, so the model computes as \(base).")
        }
        return notes
    }

    static func print(
        _ manifest: ModelManifest, of model: MergedModel, since start: Instant, _ settings: Settings
    ) {
        func byteCount(_ pieces: [PieceEntry]) -> UInt64 { pieces.reduce(0) { $0 + $1.byteCount } }
        let formats = model.merge.changedFormats
        let names = [WeightFormat.q8, .float16].filter { formats.contains($0) }.map(\.name)
        let unchanged = manifest.pieces.indices.filter { !model.merge.changes($0) }
        let baseTotal = byteCount(model.base.pieces)
        let shared = byteCount(unchanged.map { manifest.pieces[$0] })
        guard !settings.wantsJSON else {
            var (line, merged) = (JSONLine(manifest), JSONLine())
            merged.add("base", model.base.name)
            merged.add("baseBytes", Int(baseTotal))
            merged.add("sharedBytes", Int(shared))
            merged.add("tensors", formats.count)
            merged.add("formats", names)
            line.add("conversions", [JSONLine]())
            line.add("acceptsImages", manifest.visionIndex != nil)
            line.add("adapter", merged)
            return Console.line(line.text)
        }
        let stored = names.isEmpty ? "" : ", stored as \(names.joined(separator: " and "))"
        Console.line(
            "\(formats.count) \(formats.count == 1 ? "tensor" : "tensors") merged\(stored)")
        Console.line(
            "\(size(shared)) shared with \(model.base.name), which has \(size(baseTotal))")
        Console.line(ImportCommand.summary(of: manifest, since: start))
    }
}
