import CKernels

/// The partition of a matmul into parts for a thread pool, ordered so that each thread's parts are
/// adjacent. Each thread gets its own input rows if there are many, and otherwise its own panels,
/// which are groups of 32 weight rows.
///
/// If the kernel reads several panels at once, a thread's panels are divided into that many
/// streams, and each part covers a span of every stream. A part starts where the thread's previous
/// part ended, because hardware prefetchers lose time at every jump.
struct ProductParts {
    private let rowCount: Int
    private let inputCount: Int
    private let rowsPerPart: Int
    private let stripeCount: Int
    private let panelCount: Int
    /// The number of a weight matrix's panels that have all 32 rows. Only these full panels are
    /// read as concurrent streams.
    private let wholeCount: Int
    /// The number of threads that get panels of their own.
    private let divisionCount: Int
    private let shares: PanelShares
    /// The number of tasks into which a matmul divides one thread's weights for one group of
    /// tokens. It includes a task for any panels that do not divide evenly into concurrent read
    /// streams.
    private let partCount: Int
    /// The number of sequential streams of weights that each thread of a matmul reads concurrently,
    /// to keep several hardware prefetchers busy.
    let streamCount: Int
    let count: Int

    private static let rowCountMaximum = 256
    /// The minimum number of tokens per thread for dividing a matmul among threads by token. With
    /// fewer, all threads would stall on the same weights.
    private static let rowsPerThread = 16
    /// Fewer rows in a part would not pay for decoding its weights.
    private static let rowCountMinimum = 8
    /// With this many parts for each thread, the last one to finish is at most an eighth late.
    static let partsPerThread = 8
    /// The multiply-adds for which another thread is worth its start. They take 2 µs or so.
    private static let divisionWork = 1 << 16

    /// Divides a matmul into tasks for `threadCount` threads.
    ///
    /// - Parameters:
    ///   - least: the number of 32-row weight panels that the kernel processes together.
    ///   - streamCount: the number of panels that a thread reads concurrently when there are few
    ///     input rows.
    init(
        _ product: bored_product, panelCount: Int, threadCount: Int, least: Int, streamCount: Int
    ) {
        (rowCount, inputCount) = unsafe (product.row_count, product.input_count)
        let isByRows = rowCount >= Self.rowsPerThread * threadCount
        let wantedCount = threadCount > 1 ? Self.partsPerThread * threadCount : 1
        // A small matrix has too few panels for every thread, so its rows are divided as well.
        let stripesWanted = min(
            rowCount / Self.rowCountMinimum, (wantedCount - 1) / max(1, panelCount) + 1)
        let ownCount = max(isByRows ? threadCount : 1, stripesWanted)
        let rowWork = 2 * PanelMatrix.panelWidth * inputCount
        rowsPerPart = min(
            (rowCount + ownCount - 1) / ownCount, Self.rowCountMaximum,
            max(1, Kernels.workLimit / rowWork))
        stripeCount = (rowCount + rowsPerPart - 1) / rowsPerPart
        let panelWork = rowsPerPart * inputCount
        let worthCount = panelCount * panelWork * PanelMatrix.panelWidth / Self.divisionWork
        divisionCount =
            isByRows ? 1 : max(1, min(threadCount, panelCount, max(worthCount, panelCount / least)))
        let panelsPerThread = (panelCount + divisionCount - 1) / divisionCount
        let streamCount = isByRows || panelsPerThread < streamCount ? 1 : streamCount
        let together = panelCount * stripeCount >= least * wantedCount ? least : 1
        shares = PanelShares(
            panelCount: panelsPerThread / streamCount, panelWork: panelWork * streamCount,
            least: streamCount == 1 ? together : 1, most: PanelShares.most / streamCount)
        partCount = shares.count + (streamCount == 1 ? 0 : 1)
        count = divisionCount * stripeCount * partCount
        self.streamCount = streamCount
        self.panelCount = panelCount
        wholeCount = unsafe product.output_count / PanelMatrix.panelWidth
    }

    /// Returns one parallel task of a matmul: its input rows, its 32-row weight panels, and the
    /// distance in panels between its concurrent read streams, which is 0 for a single stream. The
    /// panel range may be empty if its thread has fewer panels than others.
    subscript(index: Int) -> (rows: Range<Int>, panels: Range<Int>, streamDistance: Int) {
        let (thread, own) = index.quotientAndRemainder(dividingBy: stripeCount * partCount)
        let (stripe, part) = own.quotientAndRemainder(dividingBy: partCount)
        let row = stripe * rowsPerPart
        let rows = row..<min(rowCount, row + rowsPerPart)
        let all = (0..<panelCount).part(thread, of: divisionCount)
        let (first, end) = (all.lowerBound, all.upperBound)
        let length = max(0, min(end, wholeCount) - first) / streamCount
        guard part < shares.count else {
            // The panels that do not divide evenly into streams.
            return (rows, first + length * streamCount..<end, 0)
        }
        let panels = shares[part]
        let last = streamCount == 1 ? end : first + length
        let range =
            min(last, first + panels.lowerBound)..<min(last, first + panels.upperBound)
        return (rows, range, streamCount == 1 ? 0 : length)
    }

    /// A part's multiply-adds.
    func work(of index: Int) -> Int {
        let (rows, panels, streamDistance) = self[index]
        let count = panels.count * (streamDistance > 0 ? streamCount : 1)
        return rows.count * count * PanelMatrix.panelWidth * inputCount
    }
}

/// The division of one thread's share of a matmul's weights into tasks. Large tasks come first and
/// keep the hardware prefetchers busy. Small tasks follow, which idle threads can steal so that all
/// threads finish at about the same time.
struct PanelShares {
    private let panelCount: Int
    private let large: Int
    private let largeCount: Int
    private let small: Int

    /// The target number of multiply-adds in each of the large tasks that begin a thread's share of
    /// a matmul. They are never smaller than the tasks that follow them for work stealing.
    private static let work = 1 << 21
    static let most = 32

    /// Divides one thread's share of a matmul, `panelCount` panels of 32 weight rows, into large
    /// tasks followed by small ones.
    ///
    /// - Parameters:
    ///   - panelWork: the number of multiply-adds per panel.
    ///   - least: the number of panels that the kernel processes together.
    ///   - most: the maximum number of panels in a large task.
    init(panelCount: Int, panelWork: Int, least: Int, most: Int) {
        self.panelCount = panelCount
        let wanted = min(most, panelCount * 3 / 8, Self.work / max(1, panelWork))
        small = max(1, min(least, panelCount))
        large = max(wanted / least * least, small)
        // Leave at least one large part's worth of panels for the small parts.
        let tail = large > small ? min(panelCount, large) : 0
        largeCount = (panelCount - tail) / large
    }

    /// The number of tasks that one thread's share of a matmul is divided into.
    var count: Int { largeCount + (panelCount - largeCount * large + small - 1) / small }

    subscript(part: Int) -> Range<Int> {
        let isLarge = part < largeCount
        let begin = isLarge ? part * large : largeCount * large + (part - largeCount) * small
        return begin..<min(panelCount, begin + (isLarge ? large : small))
    }
}
