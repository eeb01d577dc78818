/// A model in GGUF format: one file, or all parts of a split file.
struct GGUFModel: Hashable {
    /// A GGUF model's files in a repository: a single file, or the parts of a split file in order.
    var files: [RepositoryFile]
    /// A GGUF model's path in its repository, without the part number and extension.
    var stem: String
    /// How many parts the names of its files say that it has.
    var partCount: Int

    /// The first words in the names of heads for speculative decoding, which are no models.
    private static let draftHeads = ["mtp", "eagle3", "dflash", "dspark"]

    /// A repository's GGUF models. Of one that is published in several forms, such as whole and in
    /// parts, only the complete form with the most parts is listed: an update may keep some.
    static func all(in files: [RepositoryFile]) -> [GGUFModel] {
        func rank(_ model: GGUFModel) -> Int {
            model.files.count == model.partCount ? model.partCount : 0
        }
        return Dictionary(grouping: forms(in: files), by: \.stem).values
            .compactMap { forms in forms.max { rank($0) < rank($1) } }
            .sorted { $0.files[0].path < $1.files[0].path }
    }

    /// Groups a repository's GGUF files into models, skipping those whose names mark them as vision
    /// projectors, importance matrices and, beside a model, its draft heads.
    static func forms(in files: [RepositoryFile]) -> [GGUFModel] {
        let files = files.filter { file in
            let name = file.name.lowercased()
            return name.hasSuffix(".gguf") && !name.contains("mmproj")
        }
        let main = files.filter { file in
            !draftHeads.contains { file.name.lowercased().hasPrefix($0 + "-") }
        }
        var models: [GGUFModel] = []
        for file in (main.isEmpty ? files : main).sorted(by: { $0.path < $1.path }) {
            let (stem, count) =
                SplitName.parse(file.path) ?? (String(file.path.dropLast(".gguf".count)), 1)
            if count > 1,
                let index = models.lastIndex(where: { $0.stem == stem && $0.partCount == count })
            {
                models[index].files.append(file)
            } else {
                models.append(GGUFModel(files: [file], stem: stem, partCount: count))
            }
        }
        // Models that were quantized with an importance matrix often say so. The matrix itself has
        // under a hundredth of its model's size, and the smallest quantization a twentieth.
        let largest = models.map(\.byteCount).max() ?? 0
        return models.filter {
            !$0.stem.lowercased().contains("imatrix") || $0.byteCount >= largest / 50
        }
    }

    var byteCount: Int { files.reduce(0) { $0 + max(0, $1.byteCount) } }

    /// Whether a GGUF model's path contains `word`, such as the quantization `Q4_K_M`, as a whole
    /// word.
    func has(_ word: String) -> Bool {
        let text = Array(stem.lowercased().utf8)
        let wanted = Array(word.lowercased().utf8)
        guard !wanted.isEmpty, text.count >= wanted.count else { return false }
        let isMark: (UInt8) -> Bool = { [UInt8(ascii: "-"), 46, 47].contains($0) }
        // An underscore also joins the parts of a quantization's name, so only a whole one counts.
        let isQuantization = ["q", "iq", "tq", "f", "bf", "mxfp", "nvfp"].contains { kind in
            word.lowercased().hasPrefix(kind) && word.dropFirst(kind.count).first?.isNumber == true
        }
        func isAfterUnderscore(_ start: Int) -> Bool {
            isQuantization && text[start - 1] == UInt8(ascii: "_")
        }
        return (0...text.count - wanted.count).contains { start in
            let end = start + wanted.count
            return text[start..<end].elementsEqual(wanted)
                && (start == 0 || isMark(text[start - 1]) || isAfterUnderscore(start))
                && (end == text.count || isMark(text[end]))
        }
    }

    /// What to append to a repository's name in `bored model get` to select this GGUF model: a
    /// quantization such as `:Q4_K_M`, or a file path.
    func word(among models: [GGUFModel]) -> String {
        let name = stem.split(separator: "/").last ?? ""
        if let mark = name.lastIndex(where: { $0 == "-" || $0 == "." }) {
            let tail = String(name[mark...].dropFirst())
            if tail.contains(where: \.isNumber), models.count(where: { $0.has(tail) }) == 1 {
                return ":" + tail
            }
        }
        return "/" + files[0].path
    }
}
