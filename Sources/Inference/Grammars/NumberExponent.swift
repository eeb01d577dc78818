import Primitives

/// Builders of the grammar nodes that match JSON numbers with an exponent.
extension GrammarProgram {
    /// The decimal exponents of the numbers that Float64 can represent.
    static let exponents = -324...308

    /// Adds grammar nodes that match between `minimum` and `maximum` decimal digits.
    mutating func digits(minimum: Int, maximum: Int, next: Int) -> Int {
        let digit = add(.step([Edge(UInt8(ascii: "0")...UInt8(ascii: "9"), Self.end)]))
        return add(.loop(body: digit, minimum: minimum, maximum: maximum, next: next))
    }

    /// Adds grammar nodes that match a JSON number's decimal point and any fraction after it.
    mutating func fraction(next: Int) -> Int {
        byte(".", next: digits(minimum: 1, maximum: Limits.numberDigitCount, next: next))
    }

    /// Adds grammar nodes that match a JSON number's exponent, such as `e-05`, with a value in
    /// `range`.
    mutating func exponent(in range: ClosedRange<Int>, next: Int) -> Int {
        var ways: [Int] = []
        if range.upperBound >= 0 {
            let digits = padded(max(0, range.lowerBound)...range.upperBound, next: next)
            ways += [digits, byte("+", next: digits)]
        }
        if range.lowerBound <= 0 {
            let digits = padded(max(0, -range.upperBound)...(-range.lowerBound), next: next)
            ways.append(byte("-", next: digits))
        }
        let start = fork(ways)
        return add(.step("eE".utf8.map { Edge($0...$0, start) }))
    }

    /// Adds grammar nodes that match scientific notation, such as `2.5e-7`, for every power of ten
    /// whose numbers all lie within the bounds on an absolute value. Returns nil if there is none.
    mutating func scientific(from near: NumberForm.Bound, to far: NumberForm.Bound?, next: Int)
        -> Int?
    {
        // The outermost powers are left out, because Float64 covers only a part of them.
        var (lowest, highest) = (Self.exponents.lowerBound + 1, Self.exponents.upperBound - 1)
        if let power = near.value.power {
            lowest = max(lowest, near.value.isPowerOfTen && !near.isExclusive ? power : power + 1)
        }
        if let far {
            guard let power = far.value.power else { return nil }
            highest = min(highest, power - 1)
        }
        guard lowest <= highest else { return nil }
        let exponent = exponent(in: lowest...highest, next: next)
        let rest = fork([exponent, fraction(next: exponent)])
        return add(.step([Edge(UInt8(ascii: "1")...UInt8(ascii: "9"), rest)]))
    }

    /// Adds grammar nodes that match an integer in `range` with up to three digits, including
    /// leading zeros.
    private mutating func padded(_ range: ClosedRange<Int>, next: Int) -> Int {
        let units = [1, 10, 100].filter { range.lowerBound < 10 * $0 }
        return fork(
            units.map { digits(in: range.clamped(to: 0...10 * $0 - 1), unit: $0, next: next) })
    }

    /// Adds grammar nodes that match an integer in `range` whose first digit has the place value
    /// `unit`.
    private mutating func digits(in range: ClosedRange<Int>, unit: Int, next: Int) -> Int {
        guard unit > 0 else { return next }
        var targets: [ClosedRange<Int>: Int] = [:]
        var edges: [Edge] = []
        for digit in range.lowerBound / unit...range.upperBound / unit {
            let base = digit * unit
            let rest = max(0, range.lowerBound - base)...min(unit - 1, range.upperBound - base)
            let target = targets[rest] ?? digits(in: rest, unit: unit / 10, next: next)
            targets[rest] = target
            let byte = UInt8(ascii: "0") + UInt8(digit)
            edges.append(Edge(byte...byte, target))
        }
        return add(.step(edges))
    }
}

extension DecimalNumber {
    /// The exponent of a decimal number in scientific notation, or nil for zero.
    fileprivate var power: Int? {
        whole == [0] ? fraction.firstIndex { $0 != 0 }.map { -1 - $0 } : whole.count - 1
    }

    fileprivate var isPowerOfTen: Bool { (whole + fraction).filter { $0 != 0 } == [1] }
}
