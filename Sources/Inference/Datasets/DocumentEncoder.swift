import Primitives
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
        while start < text.count, ids.count <= Limits.datasetTokenCount {
            let end = Self.wordBoundary(in: text, from: start + Self.chunkByteCount)
            let chunk = String(decoding: text[start..<end], as: UTF8.self)
            if model.spellsControlToken(chunk) { remarks.insert(.controlTokens) }
            ids +=
                start == 0
                ? try model.encode(chunk, mark: nil)
                : try model.encode(continuation: chunk, mark: nil)
            start = end
        }
        ids += model.tokenizer.model.eosIDs.prefix(1)
        guard ids.count > 1 else {
            throw Problem("The text is too short to learn from.", "Add to it, or remove it.")
        }
        return (pieces(of: ids), remarks)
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
