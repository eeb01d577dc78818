// The SIMD build of the weight decoders, with one output per lane. Each target defines:
//   LOOK_UP(table, codes)
//                    byte shuffle: looks up codes below 16 in a table that repeats every 16 bytes
//   GATHER(table, index)
//                    optional: the gather instruction for 32-bit entries
#include "formats.h"

typedef uint32_t lanes_u __attribute__((ext_vector_type(LANES)));
typedef uint8_t lanes_bytes __attribute__((ext_vector_type(4 * LANES)));
typedef int8_t signed_bytes __attribute__((ext_vector_type(4 * LANES)));
typedef uint32_t loose_u __attribute__((ext_vector_type(LANES), aligned(1), may_alias));
typedef int8_t loose_b __attribute__((ext_vector_type(LANES), aligned(1)));
typedef uint8_t loose_ub __attribute__((ext_vector_type(LANES), aligned(1)));

/// A block of a quantized panel, and the first output to read from it.
typedef struct {
    const uint8_t *bytes;
    int lane;
    /// Whether codebook lookups use GATHER. A compile-time constant.
    int gathers;
} panel_block;

INLINE lanes_f float_of(lanes_u n) { return __builtin_convertvector((lanes_i)n, lanes_f); }
INLINE lanes_f float_of_bits(lanes_u bits) { return (lanes_f)bits; }

INLINE lanes_f float_of_half(lanes_u bits) {
    return floats_of_halves((lanes_h) __builtin_convertvector(bits, lanes_u16));
}

INLINE lanes_u larger(lanes_u m, lanes_u n) {
    return (lanes_u)__builtin_elementwise_max((lanes_i)m, (lanes_i)n);
}

INLINE lanes_u word_at(panel_block b, int offset) {
    return *(const loose_u *)(b.bytes + offset + 4 * b.lane);
}

INLINE lanes_f half_at(panel_block b, int offset) {
    return floats_of_halves(*(const loose_h *)(b.bytes + offset + 2 * b.lane));
}

INLINE lanes_u byte_at(panel_block b, int offset) {
    return __builtin_convertvector(*(const loose_ub *)(b.bytes + offset + b.lane), lanes_u);
}

INLINE lanes_u signed_byte_at(panel_block b, int offset) {
    return (lanes_u) __builtin_convertvector(
        *(const loose_b *)(b.bytes + offset + b.lane), lanes_i);
}

INLINE lanes_u look_up(const uint8_t *table, lanes_u codes) {
    lanes_bytes repeated;
    UNROLLED for (int i = 0; i < 4 * LANES; i++) repeated[i] = table[i % 16];
    return LOOK_UP((lanes_u)repeated, codes);
}

INLINE lanes_u gather(panel_block b, const uint32_t *table, lanes_u index) {
#ifdef GATHER
    if (b.gathers) return GATHER(table, index);
#else
    (void)b;
#endif
    // The barrier makes the compiler load each index from memory, which beats extracting lanes.
    union {
        lanes_u all;
        uint32_t each[LANES];
    } indices = {index};
    __asm__("" : "+m"(indices));
    lanes_u entries = table[indices.each[0]], lanes;
    UNROLLED for (int i = 0; i < LANES; i++) lanes[i] = (uint32_t)i;
    UNROLLED for (uint32_t i = 1; i < LANES; i++) {
#ifdef GATHER
        // On x86, a broadcast and a blend are cheaper than an insertion.
        lanes_u entry = table[indices.each[i]];
        __asm__("" : "+v"(entry));
        entries = lanes == i ? entry : entries;
#else
        entries[i] = table[indices.each[i]];
#endif
    }
    return entries;
}

#ifdef __x86_64__
typedef uint16_t lanes_pairs __attribute__((ext_vector_type(2 * LANES)));
typedef uint32_t wide_pairs __attribute__((ext_vector_type(2 * LANES)));

/// The upper 16 bits of each product, which is one instruction.
#define HIGH_PRODUCT(pairs, factor) \
    __builtin_convertvector(        \
        __builtin_convertvector(pairs, wide_pairs) * (factor) >> 16, lanes_pairs)

/// `ternary_digits` in 16-bit arithmetic, since x86 can't multiply bytes.
INLINE lanes_u ternary_lanes(lanes_u word, uint16_t power) {
    lanes_pairs pairs = (lanes_pairs)word;
    lanes_pairs even = pairs * (uint16_t)(power << 8), odd = (pairs & 0xFF00) * power;
    return (lanes_u)(HIGH_PRODUCT(even, 3u) | (HIGH_PRODUCT(odd, 0x300u) & 0x300));
}
#else
/// `ternary_digits` in byte arithmetic, which needs no room for carries.
INLINE lanes_u ternary_lanes(lanes_u word, uint16_t power) {
    lanes_bytes bytes = (lanes_bytes)word * (uint8_t)power;
    return (lanes_u)(bytes > 170 ? (lanes_bytes)2 : bytes > 85 ? (lanes_bytes)1 : (lanes_bytes)0);
}
#endif
#define TERNARY_DIGITS ternary_lanes

#include "codebooks.h"
#include "decoders.h"
