/// Deterministic Float64 functions, built from unfused IEEE additions, multiplications and
/// divisions in a fixed order. They return the same bits on every machine, which the C library does
/// not guarantee.
public enum ExactMath {
    /// Computes e^x for x <= 0, as specified in arithmetic.md. Returns 0 for x below -708 and for
    /// NaN.
    ///
    /// The error is below 2 ulp. There is no branch, so that loops over a vocabulary vectorize.
    @inlinable @inline(__always)
    public static func exponential(_ x: Double) -> Double {
        // Adding and subtracting 1.5 x 2^52 rounds to the nearest integer, ties to even.
        let shift = 0x1.8p52
        // x = n ln 2 + r with |r| <= ln 2 / 2; ln 2 in two parts, the first with 21 trailing zeros,
        // so that n times it is exact for every n that occurs.
        let shifted = x * 0x1.71547652b82fep+0 + shift
        let n = shifted - shift
        let r = (x - n * 0x1.62e42feep-1) - n * 0x1.a39ef35793c76p-33
        // 1/13!, 1/12!, ... 1/1!, 1/0!: rounded to nearest.
        let coefficients: InlineArray<14, Double> = [
            1.0 / 6_227_020_800, 1.0 / 479_001_600, 1.0 / 39_916_800, 1.0 / 3_628_800,
            1.0 / 362_880, 1.0 / 40_320, 1.0 / 5_040, 1.0 / 720, 1.0 / 120, 1.0 / 24, 1.0 / 6,
            1.0 / 2, 1, 1,
        ]
        var sum = coefficients[0]
        for index in 1..<14 {
            sum = sum * r
            sum = sum + coefficients[index]
        }
        // The low bits of `shifted` are n in two's complement.
        let result = sum * Double(bitPattern: (shifted.bitPattern &+ 1_023) << 52)
        return x >= -708 ? result : 0
    }

    /// Computes ln(1 + e^x) for a finite x.
    public static func softplus(_ x: Double) -> Double {
        max(x, 0) + logarithm(1 + exponential(-abs(x)))
    }

    /// Computes the natural logarithm of a positive, finite, normal x (see arithmetic.md).
    ///
    /// The error is below 2 ulp.
    @inlinable
    public static func logarithm(_ x: Double) -> Double {
        // x = m 2^e with m from 0.75 up to 1.5; ln m = 2 artanh s, s = (m - 1) / (m + 1).
        var exponent = Int(x.bitPattern >> 52) - 1_023
        var mantissa = Double(bitPattern: x.bitPattern & (1 << 52 - 1) | 1_023 << 52)
        if mantissa >= 1.5 {
            mantissa = mantissa * 0.5
            exponent += 1
        }
        let s = (mantissa - 1) / (mantissa + 1)
        let square = s * s
        // 1/23, 1/21, ... 1/3, 1: rounded to nearest.
        let coefficients: InlineArray<12, Double> = [
            1.0 / 23, 1.0 / 21, 1.0 / 19, 1.0 / 17, 1.0 / 15, 1.0 / 13, 1.0 / 11, 1.0 / 9,
            1.0 / 7, 1.0 / 5, 1.0 / 3, 1,
        ]
        var sum = coefficients[0]
        for index in 1..<12 {
            sum = sum * square
            sum = sum + coefficients[index]
        }
        let n = Double(exponent)
        let small = n * 0x1.a39ef35793c76p-33 + (2 * s) * sum
        return n * 0x1.62e42feep-1 + small
    }
}
