import Checkpoints
import Tensors

/// The routing of a step's tokens in a mixture-of-experts layer: which experts each token uses, and
/// with what weights (Shazeer et al. 2017). The buffers are allocated once.
struct ExpertRouting {
    private let experts: ModelShape.Experts
    private var expertCount: Int { experts.count }
    private var usedCount: Int { experts.usedCount }
    /// The experts selected for each token, in ascending order, and their routing weights. Both
    /// have the shape (tokens, active experts).
    private var chosen: [Int]
    private var chosenShares: [Float]
    /// Each expert's score for the token being routed. The top-scoring experts are selected.
    private var scores: [Float]
    /// Each expert group's score for the token being routed, and whether the group is selected.
    private var groupScores: [Float]
    private var isOpen: [Bool]
    private var rowCount = 0
    /// The tokens routed to each expert and their routing weights, ordered by expert and then by
    /// token.
    private(set) var rows: [Int]
    private(set) var shares: [Float]
    /// Where each expert's tokens start in the list of routed tokens, which is sorted by expert.
    /// The last element is the list's length.
    private var starts: [Int]

    init(_ experts: ModelShape.Experts, rowCountMaximum: Int) {
        self.experts = experts
        let choiceCount = rowCountMaximum * experts.usedCount
        chosen = Array(repeating: 0, count: choiceCount)
        chosenShares = Array(repeating: 0, count: choiceCount)
        scores = Array(repeating: 0, count: experts.count)
        groupScores = Array(repeating: 0, count: experts.groupCount)
        isOpen = Array(repeating: false, count: experts.groupCount)
        rows = Array(repeating: 0, count: choiceCount)
        shares = Array(repeating: 0, count: choiceCount)
        starts = Array(repeating: 0, count: experts.count + 1)
    }

    /// Selects each token's top-scoring experts, with ties going to the lower index. A routing
    /// weight is the softmax over all router logits, or the sigmoid of the expert's own logit. The
    /// selection score is the logit itself, or the weight plus any bias if the model uses sigmoid
    /// gating, a selection bias or expert groups.
    ///
    /// - Parameters:
    ///   - logits: the router logits, (rowCount, expertCount). They are overwritten.
    ///   - scales: a final factor for each expert's routing weight.
    ///   - hashed: in a hash-routed layer, where `rows` names each token's experts.
    mutating func choose(
        from logits: inout FloatBuffer, rowCount: Int, selectionBias: FloatVector?,
        scales: FloatVector?, rows: borrowing FloatBuffer, hashed: RowLayout?, kernels: Kernels
    ) {
        self.rowCount = rowCount
        let choosesByShare =
            experts.areIndependent || selectionBias != nil || experts.groupCount > 1
        for row in 0..<rowCount {
            let start = row * expertCount
            if !choosesByShare {
                for expert in 0..<expertCount { scores[expert] = logits[start + expert] }
            }
            if experts.usesRootSoftplus {
                for index in start..<start + expertCount {
                    logits[index] = Float(ExactMath.softplus(Double(logits[index])).squareRoot())
                }
            } else if experts.areIndependent {
                kernels.activate(
                    .sigmoid, rows: &logits,
                    layout: RowLayout(offset: start, stride: expertCount), rowCount: 1,
                    width: expertCount)
            } else {
                kernels.softmax(&logits, start..<start + expertCount)
            }
            if choosesByShare {
                for expert in 0..<expertCount {
                    let share = logits[start + expert]
                    scores[expert] = selectionBias.map { share + $0[expert] } ?? share
                }
                closeGroups()
            }
            if let hashed {
                take(row, from: rows, at: hashed.advanced(by: row).offset)
            } else {
                pick(row)
            }
            sort(row)
            shareOut(row, logits, scales)
        }
        arrange()
    }

    /// Masks all but the best expert groups, scoring each group by the sum of its top two experts.
    private mutating func closeGroups() {
        guard experts.usedGroupCount < experts.groupCount else { return }
        let size = expertCount / experts.groupCount
        for group in 0..<experts.groupCount {
            var (best, second) = (-Float.infinity, -Float.infinity)
            for expert in group * size..<(group + 1) * size {
                let score = scores[expert]
                if score > best {
                    (best, second) = (score, best)
                } else if score > second {
                    second = score
                }
            }
            (groupScores[group], isOpen[group]) = (best + second, false)
        }
        for _ in 0..<experts.usedGroupCount {
            var best = -1
            for group in 0..<experts.groupCount where !isOpen[group] {
                if best < 0 || groupScores[group] > groupScores[best] { best = group }
            }
            isOpen[best] = true
        }
        for group in isOpen.indices where !isOpen[group] {
            for expert in group * size..<(group + 1) * size { scores[expert] = -.infinity }
        }
    }

    /// Selects a token's top-scoring experts. A NaN score ranks lowest.
    private mutating func pick(_ row: Int) {
        let first = row * usedCount
        var count = 0
        // Insertion sort by score, placing each expert after those with an equal score.
        for expert in 0..<expertCount {
            if scores[expert].isNaN { scores[expert] = -.infinity }
            let score = scores[expert]
            if count == usedCount, score <= scores[chosen[first + count - 1]] { continue }
            count = min(count + 1, usedCount)
            var place = first + count - 1
            while place > first, scores[chosen[place - 1]] < score {
                chosen[place] = chosen[place - 1]
                place -= 1
            }
            chosen[place] = expert
        }
    }

    /// Reads a token's experts from its activations. They may come from a peer, so every bit
    /// pattern names an expert.
    private mutating func take(_ row: Int, from rows: borrowing FloatBuffer, at start: Int) {
        for index in 0..<usedCount {
            let value = rows[start + index]
            chosen[row * usedCount + index] =
                value > 0 ? Int(min(value, Float(expertCount - 1))) : 0
        }
    }

    /// Sorts a token's experts by index, by hand because sorting a slice would allocate.
    private mutating func sort(_ row: Int) {
        let first = row * usedCount
        for next in first + 1..<first + usedCount {
            let expert = chosen[next]
            var place = next
            while place > first, chosen[place - 1] > expert {
                chosen[place] = chosen[place - 1]
                place -= 1
            }
            chosen[place] = expert
        }
    }

    private mutating func shareOut(
        _ row: Int, _ all: borrowing FloatBuffer, _ scales: FloatVector?
    ) {
        let (first, start) = (row * usedCount, row * expertCount)
        var sum: Float = 0
        for choice in first..<first + usedCount {
            chosenShares[choice] = all[start + chosen[choice]]
            sum = sum + chosenShares[choice]
        }
        for choice in first..<first + usedCount {
            if experts.areNormalised { chosenShares[choice] = chosenShares[choice] / sum }
            if experts.scale != 1 { chosenShares[choice] = chosenShares[choice] * experts.scale }
            if let scales {
                chosenShares[choice] = chosenShares[choice] * scales[chosen[choice]]
            }
        }
    }

    // MARK: by expert

    /// Sorts a step's token-expert pairs by expert, so that each expert can process its tokens as
    /// one batch.
    private mutating func arrange() {
        for expert in starts.indices { starts[expert] = 0 }
        let choiceCount = rowCount * usedCount
        for choice in 0..<choiceCount where !isRepeated(choice) { starts[chosen[choice] + 1] += 1 }
        for expert in 0..<expertCount { starts[expert + 1] += starts[expert] }
        for choice in 0..<choiceCount {
            let place = starts[chosen[choice]]
            guard !isRepeated(choice) else {
                shares[place - 1] += chosenShares[choice]
                continue
            }
            (rows[place], shares[place]) = (choice / usedCount, chosenShares[choice])
            starts[chosen[choice]] += 1
        }
        // The loop above advanced each start to the next expert's start, so shift them back.
        for expert in (0..<expertCount).reversed() { starts[expert + 1] = starts[expert] }
        starts[0] = 0
    }

    /// Whether a token has this expert already, which a table may name twice. It is computed once.
    private func isRepeated(_ choice: Int) -> Bool {
        experts.hashedLayerCount > 0 && choice % usedCount > 0
            && chosen[choice] == chosen[choice - 1]
    }

    func tokenCount(of expert: Int) -> Int { starts[expert + 1] - starts[expert] }

    /// Whether any of the step's tokens is routed to an expert.
    func isUsed(_ expert: Int) -> Bool { starts[expert] < starts[expert + 1] }

    /// A range of consecutive experts that are computed together, and the range that their tokens
    /// occupy in the list of routed tokens.
    struct Part {
        let experts: Range<Int>
        let places: Range<Int>
    }

    /// Returns the longest prefix of a range of experts to which at most `count` tokens are routed
    /// in total. It always includes the first, even if that expert alone has more.
    func part(of range: Range<Int>, rowCount count: Int) -> Part {
        let first = range.lowerBound
        var end = first + 1
        while end < range.upperBound, starts[end + 1] - starts[first] <= count { end += 1 }
        return Part(experts: first..<end, places: starts[first]..<starts[end])
    }

    /// Returns the range of one expert's tokens among those of the experts that are computed
    /// together with it.
    func rows(of expert: Int, in part: Part) -> Range<Int> {
        let first = part.places.lowerBound
        return starts[expert] - first..<starts[expert + 1] - first
    }
}
