// The SIMD implementation of exact-1, generic over the vector width. Each target's source file
// defines these macros and then includes this header once:
//   LANES            floats per register: 4, 8 or 16
//   TARGET           function attribute that enables the target's instruction set
//   ALIGNED_STACK    function attribute that aligns the stack to the register size, on targets
//                    where spills could otherwise straddle cache lines
//   ROWS             maximum rows of x per pass over a panel
//   FULL_ROWS        maximum rows for which the accumulators of all 32 outputs fit in registers;
//                    with more rows, a panel is processed in two halves
//   PAIR_ROWS        maximum rows for which two panels' accumulators fit in registers; 0 disables
//   TURN_ROWS        maximum rows for which several panels are read round-robin; 0 disables
//   STREAMS          panels read concurrently for small batches, because hardware prefetchers are
//                    faster with several streams than with one
//   SIDE_ROWS        maximum rows for which the accumulators of STREAMS panels fit in registers
//   PREFETCH_INPUTS, PAIR_PREFETCH_INPUTS
//                    weight prefetch distance, in inputs, for a single pass of several rows
//   PAST_CACHES      1 if the target has non-temporal stores, ordered by _mm_sfence
//   DOT, KEEP ...    see lanes_decoding.h, lanes_tile.h, lanes_quantized.h and lanes_values.h
//   OWN_ARITHMETIC   optional: a header that replaces FMA and the Float16 conversions
//   LEVEL_KERNELS    name of the target's function table
//   QUANTIZED_ONLY   optional: the table has only the integer kernels and the throughput probe.
//                    ROWS and the macros up to PAST_CACHES are then not needed
//   PROBE_DOT        the fastest byte dot product, of PROBE_QUADS (1 by default) quads per lane
// Each lane accumulates in the same order as scalar.c.
#include "kernels.h"

#define FUNCTION static TARGET ALIGNED_STACK
#define INLINE static inline __attribute__((always_inline)) TARGET
/// A function that is compiled only if a table lists it.
#define OPTIONAL FUNCTION __attribute__((unused))
#define UNROLLED _Pragma("clang loop unroll(full)")

#ifdef OWN_ARITHMETIC
typedef uint16_t stored_half;
#else
typedef _Float16 stored_half;
#endif
typedef float lanes_f __attribute__((ext_vector_type(LANES)));
typedef int32_t lanes_i __attribute__((ext_vector_type(LANES)));
typedef stored_half lanes_h __attribute__((ext_vector_type(LANES)));
typedef uint16_t lanes_u16 __attribute__((ext_vector_type(LANES)));
// Unaligned versions of the vector types.
typedef float loose_f __attribute__((ext_vector_type(LANES), aligned(4)));
typedef int32_t loose_i __attribute__((ext_vector_type(LANES), aligned(4)));
typedef stored_half loose_h __attribute__((ext_vector_type(LANES), aligned(2)));
typedef uint16_t loose_u16 __attribute__((ext_vector_type(LANES), aligned(2)));

enum { PARTS = BORED_LANES / LANES };

#define LOAD(pointer) (*(const loose_f *)(pointer))
#define STORE(pointer, value) (*(loose_f *)(pointer) = (value))
#define SPLAT(value) ((lanes_f)(value))
#define SELECT(mask, yes, no) \
    ((lanes_f)(((mask) & (lanes_i)(yes)) | (~(mask) & (lanes_i)(no))))
#ifdef OWN_ARITHMETIC
#include OWN_ARITHMETIC
#else
#define FMA(a, b, c) __builtin_elementwise_fma((a), (b), (c))
#define floats_of_halves(halves) __builtin_convertvector((halves), lanes_f)
#define halves_of_floats(x) __builtin_convertvector((x), lanes_h)
#endif

INLINE lanes_f exponential(lanes_f x) {
    lanes_f highest = SPLAT(BORED_EXP_HIGHEST), lowest = SPLAT(BORED_EXP_LOWEST);
    x = SELECT(highest < x, highest, x);
    x = SELECT(lowest > x, lowest, x);
    lanes_f shifted = FMA(x, SPLAT(BORED_LOG2_E), SPLAT(BORED_ROUNDING));
    lanes_f n = shifted - SPLAT(BORED_ROUNDING);
    lanes_f r = FMA(-n, SPLAT(BORED_LN2_HIGH), x);
    r = FMA(-n, SPLAT(BORED_LN2_LOW), r);
    lanes_f p = SPLAT(BORED_EXP_6);
    p = FMA(p, r, SPLAT(BORED_EXP_5));
    p = FMA(p, r, SPLAT(BORED_EXP_4));
    p = FMA(p, r, SPLAT(BORED_EXP_3));
    p = FMA(p, r, SPLAT(BORED_EXP_2));
    p = FMA(p, r, SPLAT(1.0f));
    p = FMA(p, r, SPLAT(1.0f));
    lanes_i exponent = (lanes_i)shifted - (lanes_i)0x4B400000;
    lanes_i first = exponent >> 1, second = exponent - first;
    p = p * (lanes_f)((first + 127) << 23);
    return p * (lanes_f)((second + 127) << 23);
}

enum { VECTORS = BORED_WIDTH / LANES };

// Cache blocking along the input (K) dimension. When the rows need several passes, all passes
// finish one stretch of this many inputs before the next begins, so 8 KiB of weights stay in L1.
// Accumulators are reloaded from y between stretches.
enum { STRETCH = 128, PAIR_STRETCH = 512, LONG_STRETCH = 1024, TURN = 32 };

#ifndef QUANTIZED_ONLY
#include "lanes_product.h"
#include "lanes_float8.h"
#include "lanes_functions.h"
#include "lanes_attention.h"
#include "lanes_recurrence.h"
#endif
#include "lanes_quantized.h"
#include "lanes_values.h"
#ifndef QUANTIZED_ONLY
#include "lanes_training.h"
#endif

// Reads four interleaved streams, which suits the hardware prefetcher (see STREAMS).
OPTIONAL uint64_t read_probe(const void *bytes, size_t byte_count) {
    // 32-byte loads reach a higher bandwidth than wider ones.
    typedef int32_t probe_i
        __attribute__((ext_vector_type(LANES < 8 ? LANES : 8), aligned(4), may_alias));
    enum { PROBE_STREAMS = 4, STEP = 64, PER_STEP = STEP / sizeof(probe_i) };
    probe_i mixed[PER_STEP] = {0};
    const char *cursor = bytes;
    size_t distance = byte_count / (PROBE_STREAMS * STEP) * STEP;
    for (size_t i = 0; i < distance; i += STEP)
#pragma clang loop unroll(full)
        for (int stream = 0; stream < PROBE_STREAMS; stream++)
#pragma clang loop unroll(full)
            for (int part = 0; part < (int)PER_STEP; part++)
                mixed[part] ^=
                    *(const probe_i *)(cursor + stream * distance + i + part * sizeof(probe_i));
    uint64_t words[sizeof mixed / 8], result;
    memcpy(words, mixed, sizeof mixed);
    size_t whole = PROBE_STREAMS * distance;
    result = bored_scalar_kernels.read_probe(cursor + whole, byte_count - whole);
    for (size_t i = 0; i < sizeof mixed / 8; i++) result ^= words[i];
    return result;
}

// Enough accumulators to hide instruction latency without running out of registers.
enum { PROBE_SUMS = 12, PROBE_STEPS = 256 };

FUNCTION int32_t float_probe(size_t rounds, const int32_t *x) {
    lanes_f weights = SPLAT(bored_float_of_bits((uint32_t)x[0])), sums[PROBE_SUMS];
    for (int i = 0; i < PROBE_SUMS; i++) sums[i] = SPLAT((float)i);
    for (size_t round = 0; round < rounds; round++)
        for (int step = 0; step < PROBE_STEPS; step++)
#pragma clang loop unroll(full)
            for (int i = 0; i < PROBE_SUMS; i++)
                sums[i] = FMA(sums[i], weights, SPLAT(bored_float_of_bits((uint32_t)x[step])));
    int32_t result = 0;
    for (int i = 0; i < PROBE_SUMS; i++) result ^= (int32_t)sums[i][LANES - 1];
    return result;
}

// Every accumulator gets a distinct product. Otherwise, on targets with separate multiply and add
// instructions, the compiler would reuse one multiplication.
enum { PROBE_WEIGHTS = 2, PROBE_ROWS = 4, PROBE_DOTS = PROBE_WEIGHTS * PROBE_ROWS };

FUNCTION int32_t byte_probe(size_t rounds, const int32_t *x) {
    lanes_i weights[PROBE_WEIGHTS], dots[PROBE_DOTS];
    for (int i = 0; i < PROBE_WEIGHTS; i++) weights[i] = (lanes_i)x[i] & 0x3F3F3F3F;
    for (int i = 0; i < PROBE_DOTS; i++) dots[i] = (lanes_i)i;
    for (size_t round = 0; round < rounds; round++)
        for (int step = 0; step < PROBE_STEPS; step += PROBE_ROWS)
#pragma clang loop unroll(full)
            for (int i = 0; i < PROBE_DOTS; i++)
                dots[i] = PROBE_DOT(
                    dots[i], weights[i % PROBE_WEIGHTS], (lanes_i)x[step + i / PROBE_WEIGHTS]);
    int32_t result = 0;
    for (int i = 0; i < PROBE_DOTS; i++) result ^= dots[i][LANES - 1];
    return result;
}

#ifndef PROBE_QUADS
#define PROBE_QUADS 1
#endif

FUNCTION size_t multiply_probe(int is_quantized, size_t rounds, int32_t *result) {
    int32_t x[PROBE_STEPS];
    // These bits are floats between 0.5 and 1. Subnormals are very slow on Intel CPUs.
    for (int i = 0; i < PROBE_STEPS; i++)
        x[i] = ((i * 0x030507 + *result) & 0x3F3F3F) | 0x3F000000;
    *result ^= is_quantized ? byte_probe(rounds, x) : float_probe(rounds, x);
    return rounds * PROBE_STEPS * LANES
        * (is_quantized ? PROBE_WEIGHTS * PROBE_QUADS * QUAD : PROBE_SUMS);
}

const struct bored_kernels LEVEL_KERNELS = {
#ifdef QUANTIZED_ONLY
    .multiply_quantized = multiply_quantized, .multiply_probe = multiply_probe,
    .sum_values = sum_values,
#else
    multiply, multiply_quantized, quantize, all_rows_by_panel, rms_norm, layer_norm,
    exponential_all, activate, soft_cap_all, half_from_float, float_from_half, read_probe,
    multiply_probe, delta, scan, convolve, multiply_floats, unpack_panel, soften, sum_values,
#endif
};
