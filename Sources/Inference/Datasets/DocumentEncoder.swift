import Primitives
import Tables
import Tokenizers
import Training

/// Cuts a document into examples in which every token but the document's first is a target once.
struct DocumentEncoder {
    let model: DatasetModel
    let maximumLength: Int

    /// The number of bytes that are tokenized at a time, to bound the tokenizer's memory.
    private static let chunkByteCount = 1 << 16

    /// Encodes valid UTF-8, followed by an EOS token. It stops early past the limit on a file's
    /// tokens, for which the caller rejects the file.
    func encode(_ text: [UInt8]) throws(Problem) -> (examples: [TrainingExample], Set<Remark>) {
        var (ids, remarks, start) = ([Int](), Set<Remark>(), 0)
        let mark = try isFormatted(text) ? DatasetModel.marks[0] : nil
        while start < text.count, ids.count <= Limits.datasetTokenCount {
            let end = Self.wordBoundary(in: text, from: start + Self.chunkByteCount)
            let chunk = String(decoding: text[start..<end], as: UTF8.self)
            if mark == nil, model.spellsControlToken(chunk) { remarks.insert(.controlTokens) }
            ids +=
                start == 0
                ? try model.encode(chunk, mark: mark)
                : try model.encode(continuation: chunk, mark: mark)
            start = end
        }
        if mark != nil, ids.first.map(model.isControl) != true {
            ids = model.tokenizer.model.prefixIDs + ids
        }
        // A template writes a line break after the last end token.
        let isEnded = mark != nil && ids.suffix(2).contains(where: model.isEnd)
        if !isEnded { ids += model.tokenizer.model.eosIDs.prefix(1) }
        guard ids.count > 1 else {
            throw Problem("The text is too short to learn from.", "Add to it, or remove it.")
        }
        return (pieces(of: ids), remarks)
    }

    /// Whether a text starts or ends with a control token, as the output of a chat template does.
    /// Its control tokens are then meant as such.
    private func isFormatted(_ text: [UInt8]) throws(Problem) -> Bool {
        let end = (text.lastIndex { !isSpace($0) } ?? -1) + 1
        let (first, last) = (text.drop(while: isSpace).prefix(64), text[..<end].suffix(64))
        let mark = DatasetModel.marks[0]
        let opening = try model.encode(String(decoding: first, as: UTF8.self), mark: mark).first
        let closing = try model.encode(String(decoding: last, as: UTF8.self), mark: mark).last
        return [opening, closing].contains { $0.map(model.isControl) == true }
    }

    /// A later piece starts with the BOS token, if the model uses one, and the previous piece's
    /// last token, from which its first target is predicted.
    private func pieces(of ids: [Int]) -> [TrainingExample] {
        let prefix = model.tokenizer.model.prefixIDs
        var pieces: [TrainingExample] = []
        var start = 1
        while start < ids.count {
            let hasPrefix = start > prefix.count && prefix.count + 2 <= maximumLength
            let context = (hasPrefix ? prefix : []) + [ids[start - 1]]
            let piece = context + ids[start...].prefix(maximumLength - context.count)
            pieces.append(TrainingExample(ids: piece, targets: [context.count..<piece.count]))
            start += piece.count - context.count
        }
        return pieces
    }

    /// The index of the next space between two ASCII letters, or the text's end. Tokenizers start a
    /// new token there, so cutting the text changes nothing.
    private static func wordBoundary(in text: [UInt8], from start: Int) -> Int {
        func isLetter(_ byte: UInt8) -> Bool { (0x61...0x7A).contains(byte | 0x20) }
        return stride(from: start, to: text.count - 1, by: 1).first { index in
            text[index] == 0x20 && isLetter(text[index - 1]) && isLetter(text[index + 1])
        } ?? text.count
    }
}
