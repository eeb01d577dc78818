import Primitives
import TestFigures
import Testing
import Tokenizers

@Suite(.slow) struct SpecialTokenTests {
    /// A vocabulary of the 256 bytes followed by special tokens, so plain text encodes to its
    /// bytes.
    private func model(
        _ specials: [(text: String, type: TokenizerModel.TokenType)], longestFirst: Bool
    ) -> TokenizerModel {
        let bytes = (0..<256).map { [UInt8($0)] }
        var model = TokenizerModel(
            kind: .bytePairs, tokens: bytes + specials.map { Array($0.text.utf8) },
            types: Array(repeating: .normal, count: 256) + specials.map(\.type))
        model.cutsLongestFirst = longestFirst
        return model
    }

    /// A reference implementation that follows model-format.md literally, one token at a time.
    private func expected(_ text: [UInt8], _ model: TokenizerModel, parses: Bool) -> [Int] {
        let specials = (256..<max(256, model.tokens.count)).filter { !model.tokens[$0].isEmpty }
        func counts(_ id: Int) -> Bool { parses || model.types[id] == .userDefined }
        func fitting(_ text: ArraySlice<UInt8>) -> [Int] {
            specials.filter { text.starts(with: model.tokens[$0]) }
        }
        if !model.cutsLongestFirst {
            var (ids, index) = ([Int](), 0)
            while index < text.count {
                let all = fitting(text[index...])
                let count = all.map { model.tokens[$0].count }.max() ?? 1
                let found = all.first { model.tokens[$0].count == count }
                if let found, counts(found) {
                    ids.append(found)
                } else {
                    ids += text[index..<index + count].map { Int($0) }
                }
                index += count
            }
            return ids
        }
        // Unmatched bytes, and matched tokens as negative numbers.
        var symbols = text.map { Int($0) }
        for count in Set(specials.map { model.tokens[$0].count }).sorted(by: >) {
            var index = 0
            while index + count <= symbols.count {
                let part = symbols[index..<index + count].map { UInt8(exactly: $0) }
                let found = specials.first { id in
                    model.tokens[id].count == count && counts(id)
                        && part == model.tokens[id].map { Optional($0) }
                }
                if let found { symbols.replaceSubrange(index..<index + count, with: [found]) }
                index += 1
            }
        }
        return symbols
    }

    @Test(arguments: [UInt64(1), 2, 3], [false, true])
    func `the tokens that win are those that Protocol.md names`(
        seed: UInt64, longestFirst: Bool
    ) throws {
        var random = SeededRandom(seed: seed)
        func any() -> String {
            String((0...random.below(4)).map { _ in "<ab>"[random.below(4)] })
        }
        for round in 0..<300 {
            let specials = (0...random.below(20)).map { _ in
                (any(), random.below(2) == 0 ? TokenizerModel.TokenType.control : .userDefined)
            }
            let model = model(specials, longestFirst: longestFirst)
            let tokenizer = try Tokenizer(model)
            let text = (0..<10).map { _ in any() }.joined()
            for parses in [false, true] {
                let ids = tokenizer.encode(text, addSpecial: false, parseSpecial: parses)
                let slow = expected(Array(text.utf8), model, parses: parses)
                #expect(ids == slow, "seed \(seed) round \(round): \(text)")
            }
        }
    }

    @Test(arguments: [false, true])
    func `thousands of special tokens that begin alike take no time of their own`(
        longestFirst: Bool
    ) throws {
        // The same special tokens as Gemma has.
        let specials = (0..<6_242).map { ("<unused\($0)>", TokenizerModel.TokenType.userDefined) }
        let tokenizer = try Tokenizer(model(specials, longestFirst: longestFirst))
        let text = String(repeating: "<p class='x'><b></b></p><unused", count: 40_000)
        var ids: [Int] = []
        let time = cpuTime {
            ids = tokenizer.encode(text + "<unused6241>", addSpecial: false, parseSpecial: true)
        }
        #expect(ids.last == 256 + 6_241 && ids.count == text.utf8.count + 1)
        // This takes about 0.1 s. Searching token by token takes 6 to 10 s.
        #expect(time < .seconds(5), "\(time)")
    }
}

extension String {
    fileprivate subscript(place: Int) -> Character { self[index(startIndex, offsetBy: place)] }
}
