import Tensors

/// Which experts each row of a step uses, and with which share (Shazeer et al. 2017). Allocated
/// once.
struct ExpertRouting {
    private let experts: ModelShape.Experts
    private var expertCount: Int { experts.count }
    private var usedCount: Int { experts.usedCount }
    /// (row, choice): experts in ascending order, and the share of each.
    private var chosen: [Int]
    private var chosenShares: [Float]
    /// By expert: what one row chooses by.
    private var scores: [Float]
    /// By group of experts: what one row chooses it by, and whether it is open to the row.
    private var groupScores: [Float]
    private var isOpen: [Bool]
    private var rowCount = 0
    /// The same choices by expert: the rows that use it, in ascending order, and their shares.
    private(set) var rows: [Int]
    private(set) var shares: [Float]
    /// By expert: where its own begin among them, and at last where all end.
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

    /// The experts with the highest scores, of equal ones the first. A share is the softmax of all
    /// experts' numbers, or the sigmoid of its own; a score is the router's number itself, or,
    /// where experts have a bias or lie in groups, the share with its bias.
    ///
    /// - Parameters:
    ///   - logits: (rowCount, expertCount), which are overwritten.
    ///   - scales: what each expert's share is multiplied by in the end.
    mutating func choose(
        from logits: inout FloatBuffer, rowCount: Int, selectionBias: FloatVector?,
        scales: FloatVector?, kernels: Kernels
    ) {
        self.rowCount = rowCount
        let choosesByShare =
            experts.areIndependent || selectionBias != nil || experts.groupCount > 1
        for row in 0..<rowCount {
            let start = row * expertCount
            if !choosesByShare {
                for expert in 0..<expertCount { scores[expert] = logits[start + expert] }
            }
            if experts.areIndependent {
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
            pick(row)
            shareOut(row, logits, scales)
        }
        arrange()
    }

    /// Leaves open the groups whose two best experts have the highest scores together.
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

    /// The experts of the highest scores, in ascending order. A score that is not a number counts
    /// as the lowest.
    private mutating func pick(_ row: Int) {
        let first = row * usedCount
        var count = 0
        // First by their scores: each one goes behind those that are as high.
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
        // Then by number: sorting a slice would allocate.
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

    /// Brings the choices of all rows into the order of experts.
    private mutating func arrange() {
        for expert in starts.indices { starts[expert] = 0 }
        let choiceCount = rowCount * usedCount
        for choice in 0..<choiceCount { starts[chosen[choice] + 1] += 1 }
        for expert in 0..<expertCount { starts[expert + 1] += starts[expert] }
        for choice in 0..<choiceCount {
            let place = starts[chosen[choice]]
            (rows[place], shares[place]) = (choice / usedCount, chosenShares[choice])
            starts[chosen[choice]] += 1
        }
        // Each start has moved to the next one's place.
        for expert in (0..<expertCount).reversed() { starts[expert + 1] = starts[expert] }
        starts[0] = 0
    }

    /// Neighbouring experts that are computed together, and where the rows that use them lie among
    /// `rows` and `shares`.
    struct Part {
        let experts: Range<Int>
        let places: Range<Int>
    }

    /// Experts from `first` on that have at most `count` rows together, or one with more.
    func part(from first: Int, rowCount count: Int) -> Part {
        var end = first + 1
        while end < expertCount, starts[end + 1] - starts[first] <= count { end += 1 }
        return Part(experts: first..<end, places: starts[first]..<starts[end])
    }

    /// An expert's rows, counted from the first of its part on.
    func rows(of expert: Int, in part: Part) -> Range<Int> {
        let first = part.places.lowerBound
        return starts[expert] - first..<starts[expert + 1] - first
    }
}
