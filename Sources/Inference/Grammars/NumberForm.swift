import Primitives

/// A JSON Schema's constraints on a number: its bounds, `multipleOf`, and whether it must be an
/// integer.
struct NumberForm: Hashable, Sendable {
    /// A JSON Schema's minimum or maximum for a number, either inclusive or exclusive.
    struct Bound: Hashable, Sendable {
        var value: DecimalNumber
        var isExclusive: Bool
    }

    var isWhole = false
    var lower: Bound?
    var upper: Bound?
    var step: NumberStep?

    /// Adds a lower or upper bound to a number's schema constraints. If there already is one, the
    /// tighter one is kept.
    mutating func add(_ bound: Bound, isLower: Bool) {
        guard let old = isLower ? lower : upper else {
            if isLower { lower = bound } else { upper = bound }
            return
        }
        let isNarrower = isLower ? old.value < bound.value : bound.value < old.value
        guard isNarrower || old.value == bound.value && bound.isExclusive else { return }
        if isLower { lower = bound } else { upper = bound }
    }

    func allows(_ number: DecimalNumber) -> Bool {
        if isWhole && !number.fraction.isEmpty { return false }
        if let lower, number < lower.value || number == lower.value && lower.isExclusive {
            return false
        }
        if let upper, upper.value < number || number == upper.value && upper.isExclusive {
            return false
        }
        return step.map { number.isMultiple(of: $0) } ?? true
    }

    /// The bounds that a schema puts on the absolute value of numbers with the given sign, or nil
    /// if it allows no such number.
    fileprivate func magnitudes(isNegative: Bool) -> MagnitudeBounds? {
        let zero = Bound(value: .zero, isExclusive: isNegative && isWhole)
        let (near, far) = isNegative ? (upper, lower) : (lower, upper)
        let isPastZero = near.map { $0.value != .zero && $0.value.isNegative == isNegative }
        var bounds = MagnitudeBounds(near: zero, far: nil)
        if let near, isPastZero == true || near.value == .zero && near.isExclusive {
            bounds.near = Bound(value: near.value.magnitude, isExclusive: near.isExclusive)
        }
        if let far {
            guard far.value.isNegative == isNegative else { return nil }
            bounds.far = Bound(value: far.value.magnitude, isExclusive: far.isExclusive)
        }
        return bounds
    }
}

/// The bounds on a number's absolute value. `near` is the one closer to zero.
private struct MagnitudeBounds {
    var near: NumberForm.Bound
    var far: NumberForm.Bound?
}

/// A state of the automaton that matches a bounded JSON number digit by digit: how the digits so
/// far compare with those of the schema's minimum and maximum.
private struct NumberPlace: Hashable {
    /// How the digits of a JSON number read so far compare with those of a schema's minimum or
    /// maximum.
    enum Order: Hashable { case less, equal, greater }

    var isFraction = false
    /// The number of digits read so far in the current part of a JSON number: its integer part or
    /// its fraction.
    var count = 0
    var near = Order.equal
    var far = Order.equal
    /// A JSON number's digits so far, read as an integer, modulo the schema's `multipleOf` scaled
    /// to an integer.
    var remainder = 0
    var isZero = false
}

extension GrammarProgram {
    /// Adds grammar nodes that match a JSON number within the schema constraints `form`.
    mutating func number(_ form: NumberForm, next: Int) -> Int {
        var ways: [Int] = []
        let takesExponent = !form.isWhole && form.step == nil
        let isBounded = form.lower != nil || form.upper != nil
        var end = next
        if takesExponent, !isBounded {
            end = fork([next, exponent(in: Self.exponents, next: next)])
        }
        for isNegative in [false, true] {
            guard let bounds = form.magnitudes(isNegative: isNegative) else { continue }
            var digits = NumberDigits(form: form, bounds: bounds)
            var start = digits.build(into: &self, next: end)
            if takesExponent, isBounded,
                let other = scientific(from: bounds.near, to: bounds.far, next: next)
            {
                start = fork([start, other])
            }
            ways.append(isNegative ? byte("-", next: start) : start)
        }
        return add(.fork(ways))
    }
}

/// Builds the grammar nodes that match the digits of a JSON number with a given sign, within a
/// schema's bounds.
private struct NumberDigits {
    let form: NumberForm
    let bounds: MagnitudeBounds
    var nodes: [NumberPlace: Int] = [:]
    var pending: [(NumberPlace, Int)] = []

    mutating func build(into program: inout GrammarProgram, next: Int) -> Int {
        let start = node(of: NumberPlace(), &program)
        while let (place, index) = pending.popLast() {
            if isFree(place) {
                program[index] = .fork([rest(after: place, &program, next: next)])
                continue
            }
            var edges: [GrammarProgram.Edge] = []
            for digit in 0...9 as ClosedRange<UInt8> {
                guard let following = self.following(place, digit) else { continue }
                let target = node(of: following, &program)
                let byte = digit + UInt8(ascii: "0")
                if let last = edges.last, last.target == target, last.upper + 1 == byte {
                    edges[edges.count - 1].upper = byte
                } else {
                    edges.append(.init(byte...byte, target))
                }
            }
            if let fraction = beginFraction(place) {
                let point = UInt8(ascii: ".")
                edges.append(.init(point...point, node(of: fraction, &program)))
            }
            let step = program.add(.step(edges))
            program[index] = .fork(place.count > 0 && isAllowed(place) ? [step, next] : [step])
        }
        return start
    }

    /// Whether the digits of a JSON number so far satisfy its schema whichever digits follow.
    private func isFree(_ place: NumberPlace) -> Bool {
        guard form.step == nil, place.count > 0 else { return false }
        guard place.isFraction else { return bounds.far == nil && isPastNear(place) }
        let isPast = !bounds.near.isExclusive && place.count >= bounds.near.value.fraction.count
        return place.far == .less && (place.near == .greater || isPast)
    }

    /// Whether the integer part of a JSON number already exceeds the bound closer to zero.
    private func isPastNear(_ place: NumberPlace) -> Bool {
        place.near == .greater && place.count >= bounds.near.value.whole.count
    }

    /// Builds the grammar nodes for the remaining digits of a JSON number that its schema no longer
    /// restricts.
    private func rest(
        after place: NumberPlace, _ program: inout GrammarProgram, next: Int
    ) -> Int {
        let mayHaveFraction = !form.isWhole && !place.isFraction
        let end = mayHaveFraction ? program.fork([next, program.fraction(next: next)]) : next
        return program.digits(minimum: 0, maximum: Limits.numberDigitCount - place.count, next: end)
    }

    private mutating func node(of place: NumberPlace, _ program: inout GrammarProgram) -> Int {
        if let known = nodes[place] { return known }
        let index = program.add(.fork([]))
        nodes[place] = index
        pending.append((place, index))
        return index
    }

    /// The state of the automaton for a JSON number after one more digit, or nil if that digit is
    /// not allowed.
    private func following(_ place: NumberPlace, _ digit: UInt8) -> NumberPlace? {
        var next = place
        next.count += 1
        if place.isFraction {
            guard place.count < form.step?.decimalCount ?? Limits.numberDigitCount else {
                return nil
            }
            next.near = order(place.near, digit, bounds.near.value.fraction, place.count)
            next.far = order(place.far, digit, bounds.far?.value.fraction, place.count)
            guard next.near != .less, next.far != .greater else { return nil }
        } else {
            // Only the number zero may start with 0.
            guard !place.isZero else { return nil }
            let limit = Limits.multipleStateCount / (form.step?.units ?? 1)
            guard place.count < min(limit, Limits.numberDigitCount) else { return nil }
            next.isZero = place.count == 0 && digit == 0
            let (near, far) = (bounds.near.value.whole, bounds.far?.value.whole)
            next.near =
                place.count < near.count ? order(place.near, digit, near, place.count) : .greater
            if let far {
                guard place.count < far.count else { return nil }
                next.far = order(place.far, digit, far, place.count)
            } else {
                next.far = .less
                // Counting on would multiply the states of `multipleOf` by the number of digits.
                if isPastNear(place) { next.count = place.count }
            }
        }
        if let step = form.step {
            next.remainder = (10 * place.remainder + Int(digit)) % step.units
        } else if place.isFraction, isFree(next) {
            // All such states can share one grammar node.
            next = NumberPlace(isFraction: true, count: 1, near: .greater, far: .less)
        }
        return next
    }

    private func order(
        _ order: NumberPlace.Order, _ digit: UInt8, _ bound: [UInt8]?, _ index: Int
    ) -> NumberPlace.Order {
        guard order == .equal, let bound else { return order }
        let other = index < bound.count ? bound[index] : 0
        return digit == other ? .equal : digit < other ? .less : .greater
    }

    /// Finishes comparing a JSON number's integer part with the schema's bounds, once all its
    /// digits are known. Returns nil if it is out of range.
    private func settled(_ place: NumberPlace) -> NumberPlace? {
        guard !place.isFraction else { return place }
        var place = place
        if place.count < bounds.near.value.whole.count { place.near = .less }
        if let far = bounds.far, place.count < far.value.whole.count { place.far = .less }
        return place.near == .less || place.far == .greater ? nil : place
    }

    private func beginFraction(_ place: NumberPlace) -> NumberPlace? {
        guard !form.isWhole, !place.isFraction, place.count > 0, var next = settled(place) else {
            return nil
        }
        guard form.step?.decimalCount != 0 else { return nil }
        (next.isFraction, next.count, next.isZero) = (true, 0, false)
        return next
    }

    /// Whether the digits read so far form a complete JSON number that satisfies the schema's
    /// bounds and `multipleOf`.
    private func isAllowed(_ place: NumberPlace) -> Bool {
        guard let place = settled(place) else { return false }
        let digitCount = place.isFraction ? place.count : 0
        func isExact(_ bound: NumberForm.Bound) -> Bool {
            bound.value.fraction.count <= digitCount
        }
        if place.near == .equal, !isExact(bounds.near) || bounds.near.isExclusive { return false }
        if let far = bounds.far, place.far == .equal, isExact(far), far.isExclusive { return false }
        guard let step = form.step else { return true }
        var remainder = place.remainder
        for _ in digitCount..<max(digitCount, step.decimalCount) {
            remainder = 10 * remainder % step.units
        }
        return remainder == 0
    }
}
