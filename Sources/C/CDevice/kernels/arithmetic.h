// OpenCL C 1.2: definitions shared by all kernels, and exact-1's elementary functions
// (docs/specs/arithmetic.md).
//
// GPU division and square root may be off by a few ULPs, so both use integer arithmetic.
#pragma OPENCL FP_CONTRACT OFF

typedef __global const uchar *bytes;
#define INLINE static inline __attribute__((always_inline))
// Every kernel takes two buffers (`a` and `b`: weights or a KV cache), the work buffer, and 16
// scalar arguments `n`. Offsets into `work` are in floats. The comment on each kernel lists its
// arguments in order, and `CommandList`'s callers must match it.
#define KERNEL(name) __kernel void name(bytes a, __global uchar *b, __global float *work, uint16 n)

enum { SIGN = 31, MAGNITUDE = 0x7FFFFFFF, INFINITE = 0x7F800000, NO_NUMBER = 0x7FC00000 };

// Splits a finite, nonzero magnitude into a normalized 24-bit significand times 2^*exponent.
INLINE uint mantissa(uint bits, int *exponent) {
    uint m = bits < 0x800000 ? bits : (bits & 0x7FFFFF) | 0x800000, shift = clz(m) - 8;
    *exponent = (int)max(bits >> 23, 1u) - 150 - (int)shift;
    return m << shift;
}

// Returns the bits of the Float32 nearest to m * 2^exponent. m has 26 to 29 bits, the lowest of
// which is a sticky bit.
INLINE uint nearest(uint m, int exponent) {
    int count = 32 - (int)clz(m), biased = exponent + count + 126;
    int cut = count - 24 + max(0, 1 - biased);
    if (cut > count) return 0;
    if (biased > 254) return INFINITE;
    uint kept = m >> cut, rest = m & ((1u << cut) - 1), middle = 1u << (cut - 1);
    if (rest > middle || (rest == middle && kept & 1)) kept++;
    return ((uint)(max(biased, 1) - 1) << 23) + kept;
}

static float divide(float x, float y) {
    uint p = as_uint(x) & MAGNITUDE, q = as_uint(y) & MAGNITUDE;
    uint sign = (as_uint(x) ^ as_uint(y)) >> SIGN << SIGN;
    if (p > INFINITE || q > INFINITE || (p == q && (p == 0 || p == INFINITE)))
        return as_float(NO_NUMBER);
    if (p == INFINITE || q == 0) return as_float(sign | INFINITE);
    if (p == 0 || q == INFINITE) return as_float(sign);
    int above, below;
    ulong dividend = (ulong)mantissa(p, &above) << 26, divisor = mantissa(q, &below);
    ulong quotient = dividend / divisor;
    uint m = (uint)quotient << 1 | (quotient * divisor != dividend);
    return as_float(sign | nearest(m, above - below - 27));
}

static float square_root(float x) {
    uint bits = as_uint(x);
    if ((bits & MAGNITUDE) == 0 || bits == INFINITE) return x;
    if (bits > INFINITE) return as_float(NO_NUMBER);
    int exponent;
    ulong square = mantissa(bits, &exponent);
    int shift = 28 + (exponent & 1);
    square <<= shift;
    ulong root = (ulong)sqrt((float)square);
    while (root * root > square) root--;
    while ((root + 1) * (root + 1) <= square) root++;
    return as_float(nearest((uint)root << 1 | (root * root != square), (exponent - shift) / 2 - 1));
}

INLINE float exponential(float x) {
    x = 0x1.64p6f < x ? 0x1.64p6f : x;
    x = -0x1.ap6f > x ? -0x1.ap6f : x;
    float shifted = fma(x, 0x1.715476p0f, 0x1.8p23f), whole = shifted - 0x1.8p23f;
    float r = fma(-whole, 0x1.7f7d1cp-20f, fma(-whole, 0x1.62e4p-1f, x));
    float p = fma(fma(0x1.6a4f48p-10f, r, 0x1.12397cp-7f), r, 0x1.5558aep-5f);
    p = fma(fma(p, r, 0x1.555492p-3f), r, 0x1.fffffcp-2f);
    p = fma(fma(p, r, 1.0f), r, 1.0f);
    int exponent = as_int(as_uint(shifted) - 0x4B400000u), first = exponent >> 1;
    return p * as_float((uint)(first + 127) << 23) * as_float((uint)(exponent - first + 127) << 23);
}

INLINE float soft_cap(float x, float cap) {
    float share = divide(x, cap), e = exponential(-2.0f * fabs(share));
    return copysign(divide(1.0f - e, 1.0f + e), share) * cap;
}

INLINE float gelu_by_erf(float x) {
    float z = fabs(x) * 0x1.6a09e6p-1f, t = divide(1.0f, fma(z, 0x1.333334p-2f, 1.0f));
    float p = fma(fma(-0x1.09433cp-3f, t, 0x1.f1374ep-2f), t, -0x1.064926p-1f);
    p = fma(fma(fma(p, t, 0x1.186e96p-1f), t, -0x1.83af92p-4f), t, 0x1.b82af6p-3f);
    p = fma(fma(fma(p, t, 0x1.2fcc82p-3f), t, 0x1.5d9ffp-3f), t, 0x1.5a7f3ep-3f);
    float below = (0.5f * (p * t)) * exponential(-(z * z));
    return x * (x < 0.0f ? below : 1.0f - below);
}

enum { SILU, GELU_TANH, GELU_ERF, SIGMOID, CLAMPED_SILU, SQUARED_RELU };

INLINE float activation(uint function, float x) {
    if (function == GELU_ERF) return gelu_by_erf(x);
    if (function == SQUARED_RELU) return x < 0.0f ? 0.0f : x * x;
    if (function == CLAMPED_SILU) x = 7.0f < x ? 7.0f : x;
    float power = function == GELU_TANH ? x * fma(x * x, -0x1.2444f2p-4f, -0x1.988454p0f)
        : function == CLAMPED_SILU      ? x * -0x1.b3b646p0f
                                        : -x;
    return divide(function == SIGMOID ? 1.0f : x, 1.0f + exponential(power));
}

// Reductions add element i to lane i % 16, then add the lanes in a fixed tree.
enum { SUM_LANES = 16 };

INLINE float sum_of_lanes(__local const float *lanes) {
    float8 eight = vload8(0, lanes) + vload8(1, lanes);
    float4 four = eight.lo + eight.hi;
    float2 two = four.lo + four.hi;
    return two.x + two.y;
}

// 32 quantized activations, in the layout of `bored_input_group`. Each word holds four quants.
enum { GROUP = 32, QUADS = 8 };
typedef struct {
    uint quants[QUADS];
    float scale, weighted;
    int minus_all, minus_first;
} input_group;

// Outputs are computed in panels of 32 lanes. Where a work-group has several work-items per lane,
// it consists of SLICES slices of 32, and each work-item holds a run of at most RUN_TERMS terms.
enum { LANES = 32, SLICES = 4, RUN_TERMS = 32 };

// Continues a chain of fused multiply-adds. `count` is a compile-time constant.
INLINE float chain(const float2 *terms, int count, float sum) {
#pragma unroll
    for (int k = 0; k < RUN_TERMS; k++)
        if (k < count) sum = fma(terms[k].x, terms[k].y, sum);
    return sum;
}

// Continues each lane's chain in `sums` with one run of terms per slice, but at most `run_count`.
// Slices take turns, because exact-1 fixes a chain's order. The whole work-group must call this.
INLINE void chain_slices(const float2 *terms, int count, uint run_count, __local float *sums) {
    uint lane = get_local_id(0) % LANES, slice = get_local_id(0) / LANES;
    // A variable number of barriers would triple PoCL's compile time.
#pragma unroll 1
    for (uint turn = 0; turn < SLICES; turn++) {
        if (turn == slice && turn < run_count) sums[lane] = chain(terms, count, sums[lane]);
        barrier(CLK_LOCAL_MEM_FENCE);
    }
}
