// One row by PTQ1_0 weights, for x86 targets whose multipliers limit the usual decoder. That one
// computes each base-3 digit from its byte, with four products. Here a byte yields two digits at a
// time, which two lookups separate.

typedef struct {
    lanes_pairs low, high;
} byte_fractions;

/// Moves each byte to the top of 16 bits, where a product drops the digits that have been read.
INLINE byte_fractions fractions_of(lanes_u bytes) {
    return (byte_fractions){
        (lanes_pairs)INTRINSIC(unpacklo_epi8)((lanes_u)0, bytes),
        (lanes_pairs)INTRINSIC(unpackhi_epi8)((lanes_u)0, bytes)};
}

/// Takes the leading digit in the given base from each fraction.
INLINE lanes_u take_digits(byte_fractions *rest, lanes_pairs base) {
    const lanes_u digits = (lanes_u)INTRINSIC(packus_epi16)(
        INTRINSIC(mulhi_epu16)(rest->low, base), INTRINSIC(mulhi_epu16)(rest->high, base));
    *rest = (byte_fractions){rest->low * base, rest->high * base};
    return digits;
}

/// Adds the products of quad `n` of a block to those of its group.
INLINE void add_ternary_quad(
    lanes_u digits, const int n, const struct bored_input_group *x, lanes_s *products) {
    products[n / QUADS] += PRODUCTS(digits, splat_quad(x + n / QUADS, n % QUADS));
    KEEP(products[n / QUADS]);
}

/// Adds a block to the accumulator of one vector of outputs.
INLINE lanes_f add_ternary_block(panel_block b, const struct bored_input_group *x, lanes_f sum) {
    static const uint8_t first[16] = {0, 0, 0, 1, 1, 1, 2, 2, 2};
    static const uint8_t second[16] = {0, 1, 2, 0, 1, 2, 0, 1, 2};
    lanes_s products[4] = {0};
    lanes_pairs nine = 9;
    // Otherwise the compiler replaces each product with a shift and an addition.
    __asm__("" : "+x"(nine));
    UNROLLED for (int index = 0; index < 6; index++) {
        // The quads of a word's five digits are those of `short_ternary_quad`.
        const int start = index < 4 ? index : 16 + index, step = index < 4 ? 4 : 2;
        byte_fractions rest = fractions_of(word(b, index));
        UNROLLED for (int digit = 0; digit < 4; digit += 2) {
            const lanes_u both = take_digits(&rest, nine);
            add_ternary_quad(look_up(first, both), start + digit * step, x, products);
            add_ternary_quad(look_up(second, both), start + (digit + 1) * step, x, products);
        }
        add_ternary_quad(take_digits(&rest, 3), start + 4 * step, x, products);
    }
    UNROLLED for (int n = 30; n < 32; n++)
        add_ternary_quad(short_ternary_quad(b, n), n, x, products);
    const lanes_f scale = PTQ1_0_scale(b, 0);
    UNROLLED for (int g = 0; g < 4; g++) {
        const lanes_i dots = WIDEN((lanes_i)x[g].minus_all, products[g]);
        sum = FMA(float_of((lanes_u)dots), scale * SPLAT(x[g].scale), sum);
    }
    return sum;
}

INLINE void row_by_ternary_blocks(const struct pass *pass) {
    const uint8_t *block = pass->block;
    const struct bored_input_group *x = pass->x;
    lanes_f sums[VECTORS];
    load_sums(sums, pass->y, pass->width, pass->resume);
    for (size_t left = pass->block_count; left; left--, x += 4) {
        for (int g = 0; g < 4; g++) prefetch_share(BORED_PTQ1_0, block + INTERLEAVED_AHEAD, g);
#pragma nounroll
        for (int v = 0; v < VECTORS; v++) {
            // Otherwise the compiler keeps the activations for all vectors, and spills them.
            __asm__("" : "+r"(x));
            sums[v] = add_ternary_block((panel_block){block, v * LANES, 0}, x, sums[v]);
        }
        block += bored_formats[BORED_PTQ1_0].block_bytes * BORED_WIDTH;
    }
    store_sums(sums, pass->y, pass->width);
}
