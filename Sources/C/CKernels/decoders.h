// Decoders for the quantized weight formats (docs/specs/arithmetic.md, "Quantized weights").
//
// A decoder is two functions over one block of a panel. A group is 32 consecutive weights, a quad
// is four, and a part is the weights that share a scale: a group, or half of one.
//   QUADS_OF(NAME)        the quants of quads 2p and 2p + 1 of group g, one per byte
//   FACTORS_OF(NAME)      the scale and the minimum of part k; SCALE_OF if there is no minimum
//
// The same text is compiled as scalar C, as SIMD with one output per lane, and as OpenCL C. The
// including file defines:
//   lanes_u, lanes_f      a 32-bit unsigned integer and a float in each lane
//   panel_block           a block of a panel, and the lane to read
//   word_at, half_at, byte_at, signed_byte_at (b, offset)
//                         the lane's element of an array of 32 that starts at a byte offset
//   float_of(n)           the value of n as a signed integer
//   float_of_half(n), float_of_bits(n)
//                         the Float16 in the low bits of n, and the Float32 in all of them
//   larger(m, n)          the signed maximum
//   look_up(table, codes) each byte of `codes`, which is below 16, replaced by its table entry
//   gather(b, table, index)
//                         an entry of a codebook
//   TABLE, TABLE_POINTER, INLINE
//                         the qualifiers of constant tables, of pointers to them, and of functions

/// Two consecutive quads of quants.
typedef struct {
    lanes_u even, odd;
} quad_pair;

typedef struct {
    lanes_f scale, minimum;
} part_factors;

#define EACH_BYTE(value) (0x01010101u * (value))
#define QUADS_OF(format) INLINE quad_pair format##_quads(panel_block b, int g, int p)
#define FACTORS_OF(format) INLINE part_factors format##_factors(panel_block b, int k)
#define SCALE_OF(format)                                                           \
    INLINE lanes_f format##_scale(panel_block b, int k);                           \
    FACTORS_OF(format) { return factors_of(format##_scale(b, k), (lanes_f)0.0f); } \
    INLINE lanes_f format##_scale(panel_block b, int k)
/// Defines a format's quads by an expression in `t`, the number of a quad within its group.
#define EACH_QUAD_OF(format, ...)                                                  \
    INLINE lanes_u format##_quad(panel_block b, int g, int t) { return __VA_ARGS__; } \
    QUADS_OF(format) { return pair_of(format##_quad(b, g, 2 * p), format##_quad(b, g, 2 * p + 1)); }

INLINE quad_pair pair_of(lanes_u even, lanes_u odd) {
    quad_pair pair = {even, odd};
    return pair;
}

INLINE part_factors factors_of(lanes_f scale, lanes_f minimum) {
    part_factors factors = {scale, minimum};
    return factors;
}

/// Shifts a word right. A target may shift each byte by itself instead, which can save a mask.
#ifndef SHIFT_BYTES
#define SHIFT_BYTES(word, count) ((word) >> (count))
#endif

/// Extracts `count` bits at `position` from each of a word's four bytes.
INLINE lanes_u bits_of_bytes(lanes_u word, int position, int count) {
    return SHIFT_BYTES(word, position) & EACH_BYTE((1u << count) - 1);
}

/// Extracts field `index` from a word that is divided into fields of `size` bits.
INLINE lanes_u field(lanes_u word, int size, int index) {
    return word >> size * index & ((1u << size) - 1);
}

INLINE quad_pair split_nibbles(lanes_u word) {
    return pair_of(bits_of_bytes(word, 0, 4), bits_of_bytes(word, 4, 4));
}

INLINE quad_pair look_up_nibbles(TABLE_POINTER uint8_t *table, lanes_u word) {
    quad_pair codes = split_nibbles(word);
    return pair_of(look_up(table, codes.even), look_up(table, codes.odd));
}

// MARK: formats with regrouped panels

/// Moves `count` bits at `position` of each byte to just above its low nibble.
INLINE lanes_u upper_bits(lanes_u word, int position, int count) {
    lanes_u moved = position < 4 ? word << (4 - position) : word >> (position - 4);
    return moved & EACH_BYTE(((1u << count) - 1) << 4);
}

EACH_QUAD_OF(Q8_0, word_at(b, HALVES + t * WORDS))
SCALE_OF(Q8_0) { return half_at(b, 0); }

QUADS_OF(Q4_0) { return split_nibbles(word_at(b, HALVES + p * WORDS)); }
SCALE_OF(Q4_0) { return half_at(b, 0); }

/// Decodes one of the 6-bit scales (`which` is 0) or minimums (1) of Q4_K and Q5_K.
INLINE lanes_f six_bits(panel_block b, int k, int which) {
    lanes_u own = word_at(b, 2 * HALVES + which * WORDS) >> 8 * (k % 4);
    lanes_u shared = word_at(b, 2 * HALVES + 2 * WORDS) >> (8 * (k % 4) + 4 * which);
    // A mask selects the packing, so that on a GPU no load waits for a branch.
    uint32_t is_late = 0u - (uint32_t)(k / 4);
    lanes_u whole = (own & 63u & ~is_late) | (((shared & 15u) | (own >> 2 & 48u)) & is_late);
    return half_at(b, which * HALVES) * float_of(whole);
}

QUADS_OF(Q4_K) { return split_nibbles(word_at(b, K_HEADER + g * NIBBLES + p * WORDS)); }
FACTORS_OF(Q4_K) { return factors_of(six_bits(b, k, 0), six_bits(b, k, 1)); }

QUADS_OF(Q5_K) {
    int group = K_HEADER + g * (NIBBLES + WORDS);
    quad_pair low = split_nibbles(word_at(b, group + p * WORDS));
    lanes_u high = word_at(b, group + NIBBLES);
    return pair_of(
        low.even | upper_bits(high, 2 * p, 1), low.odd | upper_bits(high, 2 * p + 1, 1));
}
FACTORS_OF(Q5_K) { return Q4_K_factors(b, k); }

QUADS_OF(Q6_K) {
    int group = Q6_K_HEADER + g * (NIBBLES + 2 * WORDS);
    quad_pair low = split_nibbles(word_at(b, group + p * WORDS));
    lanes_u high = word_at(b, group + NIBBLES + p / 2 * WORDS);
    return pair_of(
        low.even | upper_bits(high, p % 2 * 4, 2), low.odd | upper_bits(high, p % 2 * 4 + 2, 2));
}
SCALE_OF(Q6_K) { return half_at(b, 0) * float_of(signed_byte_at(b, HALVES + k * ROW_OF_BYTES)); }

/// Twice the values of the E2M1 codes, plus the zero point.
TABLE uint8_t mxfp4_levels[16] = {12, 13, 14, 15, 16, 18, 20, 24, 12, 11, 10, 9, 8, 6, 4, 0};

QUADS_OF(MXFP4) {
    return look_up_nibbles(mxfp4_levels, word_at(b, HALVES + g * NIBBLES + p * WORDS));
}
SCALE_OF(MXFP4) {
    // 2^(e - 128). The maximum selects the subnormal encoding for e < 2, and the normal one above.
    lanes_u e = byte_at(b, k * ROW_OF_BYTES);
    return float_of_bits(larger((e - 1u) << 23, (e + 1u) << 21));
}

EACH_QUAD_OF(PQ2_0, bits_of_bytes(word_at(b, HALVES + (2 * g + t / 4) * WORDS), t % 4 * 2, 2))
SCALE_OF(PQ2_0) { return half_at(b, 0); }

// MARK: formats with interleaved GGML blocks

/// Reads word `index` of a GGML block. If the block's size is not a multiple of four, its Float16
/// scale is not counted: `scale_after` reads it.
INLINE lanes_u word(panel_block b, int index) { return word_at(b, index * WORDS); }
INLINE lanes_f scale_after(panel_block b, int words) { return half_at(b, words * WORDS); }

/// Reads nibble k of an array of nibbles that starts at word `first`.
INLINE lanes_u nibble(panel_block b, int first, int k) {
    return field(word(b, first + k / 8), 4, k % 8);
}

/// Reads quad t from 16 bytes whose low nibbles hold the first half of a group.
INLINE lanes_u four_bits(panel_block b, int first, int t) {
    return bits_of_bytes(word(b, first + t % 4), t / 4 * 4, 4);
}

/// Reads quad t of group g from 64 bytes, in which four groups share each byte.
INLINE lanes_u two_bits(panel_block b, int first, int g, int t) {
    return bits_of_bytes(word(b, first + g / 4 * 8 + t), g % 4 * 2, 2);
}

/// Moves bit j of nibble t to bit `position` of byte j.
INLINE lanes_u spread_nibble(lanes_u bits, int t, int position) {
    return field(bits, 4, t) * (0x00204081u << position) & EACH_BYTE(1u << position);
}

EACH_QUAD_OF(Q4_1, four_bits(b, 1, t))
FACTORS_OF(Q4_1) { return factors_of(float_of_half(word(b, 0)), -float_of_half(word(b, 0) >> 16)); }

EACH_QUAD_OF(Q5_0, four_bits(b, 1, t) | spread_nibble(word(b, 0), t, 4))
SCALE_OF(Q5_0) { return scale_after(b, 5); }

EACH_QUAD_OF(Q5_1, four_bits(b, 2, t) | spread_nibble(word(b, 1), t, 4))
FACTORS_OF(Q5_1) { return Q4_1_factors(b, k); }

EACH_QUAD_OF(Q2_K, two_bits(b, 4, g, t))
FACTORS_OF(Q2_K) {
    return factors_of(
        float_of_half(word(b, 20)) * float_of(nibble(b, 0, 2 * k)),
        float_of_half(word(b, 20) >> 16) * float_of(nibble(b, 0, 2 * k + 1)));
}

EACH_QUAD_OF(Q3_K, two_bits(b, 8, g, t) | bits_of_bytes(word(b, t), g, 1) << 2)
SCALE_OF(Q3_K) {
    lanes_u low = bits_of_bytes(word(b, 24 + k / 4 % 2), k / 8 * 4, 4);
    lanes_u four_scales = low | upper_bits(word(b, 26), k / 4 * 2, 2);
    return scale_after(b, 27) * float_of(field(four_scales, 8, k % 4) - 32u);
}

/// The nonlinear levels of IQ4, from -127 to 113, in two's complement.
TABLE uint8_t iq4_levels[16] = {
    129, 152, 173, 191, 207, 221, 234, 246, 1, 13, 25, 38, 53, 69, 89, 113};

EACH_QUAD_OF(IQ4_NL, look_up(iq4_levels, four_bits(b, 0, t)))
SCALE_OF(IQ4_NL) { return scale_after(b, 4); }

EACH_QUAD_OF(IQ4_XS, look_up(iq4_levels, four_bits(b, 2 + 4 * g, t)))
SCALE_OF(IQ4_XS) {
    lanes_u whole = nibble(b, 1, k) | field(word(b, 0), 2, 8 + k) << 4;
    return float_of_half(word(b, 0)) * float_of(whole - 32u);
}

// Each half of a group has 8 bytes, whose low nibbles hold its first 8 weights.
EACH_QUAD_OF(
    NVFP4,
    look_up(mxfp4_levels, bits_of_bytes(word(b, 2 + 4 * g + t / 4 * 2 + t % 2), t / 2 % 2 * 4, 4)))
SCALE_OF(NVFP4) {
    // The levels are doubled, so the scale is half of its E4M3 value.
    lanes_u shrunk = shrunk_half_of_f8(field(word(b, 1), 8, k) & 127u);
    return float_of_bits(word(b, 0)) * (float_of_half(shrunk) * (F8_SHRINKAGE / 2));
}

/// Extracts base-3 digit `index` from each byte. A byte is a fraction of 256, so multiplying it by
/// three shifts the next digit out. Alternate bytes go separately, to leave room for the carries.
INLINE lanes_u ternary_digits(lanes_u bytes, int index) {
    uint32_t power = (uint32_t)(0x511B090301ul >> 8 * index) & 255u;
#ifdef TERNARY_DIGITS
    return TERNARY_DIGITS(bytes, (uint16_t)power);
#else
    const uint32_t alternate = 0x00FF00FFu;
    lanes_u even = (bytes & alternate) * power & alternate;
    lanes_u odd = (bytes >> 8 & alternate) * power & alternate;
    return (even * 3u >> 8 & alternate) | (odd * 3u & ~alternate);
#endif
}

/// Reads quad n of a TQ1_0 block: 32 bytes of five digits, 16 more of five, then 4 of four.
INLINE lanes_u ternary_quad(panel_block b, int n) {
    int index = n < 40 ? n % 8 : n < 60 ? 8 + n % 4 : 12;
    return ternary_digits(word(b, index), n < 40 ? n / 8 : n < 60 ? n / 4 - 10 : n - 60);
}

EACH_QUAD_OF(TQ1_0, ternary_quad(b, 8 * g + t))
SCALE_OF(TQ1_0) { return scale_after(b, 13); }

/// Reads quad n of a PTQ1_0 block: 16 bytes of five digits, 8 more of five, then 2 of four.
INLINE lanes_u short_ternary_quad(panel_block b, int n) {
    if (n < 20) return ternary_digits(word(b, n % 4), n / 4);
    if (n < 30) return ternary_digits(word(b, 4 + n % 2), n / 2 - 10);
    // Copies of the two bytes that are one digit ahead complete the quad.
    lanes_u first = word(b, 6) & 0xFFu, second = word(b, 6) & 0xFF00u;
    lanes_u ahead = ((first + first + first) & 0xFFu) | (second + second + second);
    return ternary_digits(first | second | ahead << 16, 2 * (n - 30));
}

EACH_QUAD_OF(PTQ1_0, short_ternary_quad(b, 8 * g + t))
SCALE_OF(PTQ1_0) { return float_of_half(word(b, 6) >> 16); }

EACH_QUAD_OF(TQ2_0, two_bits(b, 0, g, t))
SCALE_OF(TQ2_0) { return scale_after(b, 16); }

EACH_QUAD_OF(Q1_0, spread_nibble(word(b, g), t, 1))
SCALE_OF(Q1_0) { return scale_after(b, 4); }

/// Moves the four 2-bit fields of a byte into the four bytes of a word.
INLINE lanes_u spread_pairs(lanes_u byte) {
    lanes_u twice = byte | byte << 12;
    return (twice | twice << 6) & EACH_BYTE(3u);
}

EACH_QUAD_OF(Q2_0, spread_pairs(field(word(b, 2 * g + t / 4), 8, t % 4)))
SCALE_OF(Q2_0) { return scale_after(b, 4); }

// MARK: codebook formats

// A codebook entry has a 3-bit level in each nibble (codebooks.h), and the weight's sign goes into
// the nibble's top bit. These tables then give the zero point plus or minus the level's magnitude.
// IQ1 adds or subtracts 1/8 instead, and counts in eighths.
TABLE uint8_t iq1_levels[16] = {2, 10, 18, 0, 0, 0, 0, 0, 0, 8, 16};
TABLE uint8_t iq2_levels[16] = {51, 68, 86, 0, 0, 0, 0, 0, 35, 18, 0};
TABLE uint8_t iq3_xxs_levels[16] = {66, 74, 82, 90, 98, 106, 114, 124, 58, 50, 42, 34, 26, 18, 10};
TABLE uint8_t iq3_s_levels[16] = {16, 18, 20, 22, 24, 26, 28, 30, 14, 12, 10, 8, 6, 4, 2};

/// Moves the low seven bits of `bits` to the sign bits of a codebook entry's first seven weights.
INLINE lanes_u seven_signs(lanes_u bits) { return (bits & 127u) * 0x01020408u & 0x08888888u; }

INLINE lanes_u eight_signs(lanes_u bits) { return seven_signs(bits) | bits >> 7 << 31; }

/// Adds the eighth sign that makes the number of negative weights even. The multiplication sums
/// the other seven in the top nibble.
INLINE lanes_u even_signs(lanes_u bits) {
    lanes_u signs = seven_signs(bits);
    return signs | (signs * 0x11111111u & 0x80000000u);
}

/// Copies the lowest bit of `bit` to all eight sign bits of a codebook entry.
INLINE lanes_u same_signs(lanes_u bit) { return (0u - (bit & 1u)) & 0x88888888u; }

/// Returns d * (2n + 1) * unit.
INLINE lanes_f odd_scale(lanes_f d, lanes_u n, float unit) {
    return d * unit * float_of(n + n + 1u);
}

QUADS_OF(IQ2_XXS) {
    lanes_u entry = gather(b, iq2_xxs_codebook, field(word(b, 2 * g), 8, p));
    return look_up_nibbles(iq2_levels, entry | even_signs(word(b, 2 * g + 1) >> 7 * p));
}
SCALE_OF(IQ2_XXS) { return odd_scale(scale_after(b, 16), word(b, 2 * k + 1) >> 28, 0.125f); }

QUADS_OF(IQ2_XS) {
    lanes_u both = word(b, 2 * g + p / 2) >> p % 2 * 16;
    lanes_u entry = gather(b, iq2_xs_codebook, both & 511u);
    return look_up_nibbles(iq2_levels, entry | even_signs(both >> 9));
}
SCALE_OF(IQ2_XS) { return odd_scale(scale_after(b, 18), nibble(b, 16, k), 0.125f); }

QUADS_OF(IQ2_S) {
    lanes_u index = field(word(b, g), 8, p) | field(word(b, 16 + g / 4), 2, g % 4 * 4 + p) << 8;
    lanes_u entry = gather(b, iq2_s_codebook, index);
    return look_up_nibbles(iq2_levels, entry | eight_signs(word(b, 8 + g) >> 8 * p));
}
SCALE_OF(IQ2_S) { return odd_scale(scale_after(b, 20), nibble(b, 18, k), 0.125f); }

QUADS_OF(IQ3_XXS) {
    lanes_u indices = word(b, 2 * g + p / 2);
    lanes_u entries = gather(b, iq3_xxs_codebook, field(indices, 8, p % 2 * 2))
        | gather(b, iq3_xxs_codebook, field(indices, 8, p % 2 * 2 + 1)) << 4;
    return look_up_nibbles(iq3_xxs_levels, entries | even_signs(word(b, 16 + g) >> 7 * p));
}
SCALE_OF(IQ3_XXS) { return odd_scale(scale_after(b, 24), word(b, 16 + k) >> 28, 0.25f); }

INLINE lanes_u iq3_s_entry(panel_block b, int g, int t) {
    lanes_u ninth = field(word(b, 16 + g / 4), 1, g % 4 * 8 + t);
    return gather(b, iq3_s_codebook, field(word(b, 2 * g + t / 4), 8, t % 4) | ninth << 8);
}

QUADS_OF(IQ3_S) {
    lanes_u entries = iq3_s_entry(b, g, 2 * p) | iq3_s_entry(b, g, 2 * p + 1) << 4;
    return look_up_nibbles(iq3_s_levels, entries | eight_signs(word(b, 18 + g) >> 8 * p));
}
SCALE_OF(IQ3_S) { return odd_scale(scale_after(b, 27), nibble(b, 26, k), 1.0f); }

/// Returns the 16 bits of an IQ1_S group: four index extensions, the scale and the offset's sign.
INLINE lanes_u iq1_s_extras(panel_block b, int g) { return word(b, 8 + g / 2) >> g % 2 * 16; }

QUADS_OF(IQ1_S) {
    lanes_u extras = iq1_s_extras(b, g);
    lanes_u entry = gather(b, iq1_codebook, field(word(b, g), 8, p) | field(extras, 3, p) << 8);
    return look_up_nibbles(iq1_levels, entry | same_signs(extras >> 15));
}
SCALE_OF(IQ1_S) { return odd_scale(scale_after(b, 12), field(iq1_s_extras(b, k), 3, 4), 0.125f); }

QUADS_OF(IQ1_M) {
    lanes_u extras = nibble(b, 8, 4 * g + p);
    lanes_u entry = gather(b, iq1_codebook, field(word(b, g), 8, p) | (extras & 7u) << 8);
    return look_up_nibbles(iq1_levels, entry | same_signs(extras >> 3));
}
SCALE_OF(IQ1_M) {
    // The block's Float16 scale is spread over the top nibbles of four 16-bit words.
    lanes_u d = nibble(b, 12, 3) | nibble(b, 12, 7) << 4 | nibble(b, 12, 11) << 8
        | nibble(b, 12, 15) << 12;
    lanes_u n = field(word(b, 12 + k / 8) >> k / 4 % 2 * 16, 3, k % 4);
    return odd_scale(float_of_half(d), n, 0.125f);
}

// MARK: dispatch

// Callers pass a constant format, so the switches below fold away.

#define QUADS_CASE(name, ...) \
    case BORED_##name: return name##_quads(b, g, p);
#define FACTORS_CASE(name, ...) \
    case BORED_##name: return name##_factors(b, k);

INLINE quad_pair read_quads(int format, panel_block b, int g, int p) {
    switch (format) { BORED_QUANTIZED_FORMATS(QUADS_CASE) }
    __builtin_unreachable();
}

INLINE part_factors read_factors(int format, panel_block b, int k) {
    switch (format) { BORED_QUANTIZED_FORMATS(FACTORS_CASE) }
    __builtin_unreachable();
}
