// One row by PTQ1_0 weights, for targets whose multipliers limit the usual decoder. That decoder
// computes each base-3 digit from its byte, with four products. Here a byte yields its digits in
// turn, by additions.

/// Returns the first base-3 digit of each byte, and moves the next digit into its place. The digit
/// is the number of carries in adding the byte to itself twice. Bytes have their top bit inverted,
/// which tripling preserves, so that a signed comparison finds the second carry.
INLINE lanes_u next_digits(signed_bytes *bytes, lanes_u ones) {
    lanes_bytes doubled = (lanes_bytes)*bytes + (lanes_bytes)*bytes;
    // Otherwise the compiler turns the two additions into products.
    KEEP(doubled);
    const signed_bytes tripled = (signed_bytes)(doubled + (lanes_bytes)*bytes);
    // A lookup gives 0 for a byte whose top bit is set.
    const signed_bytes digits = (signed_bytes)LOOK_UP(ones, *bytes) - (*bytes > tripled);
    *bytes = tripled;
    return (lanes_u)digits;
}

/// Adds a block to the accumulator of one vector of outputs.
INLINE lanes_f add_ternary_block(panel_block b, const struct bored_input_group *x, lanes_f sum) {
    const lanes_f scale = PTQ1_0_scale(b, 0);
    signed_bytes words[6];
    lanes_u ones = EACH_BYTE(1);
    KEEP(ones);
    UNROLLED for (int g = 0; g < 4; g++) {
        lanes_s products = 0;
        UNROLLED for (int t = 0; t < QUADS; t++) {
            // The quads follow `short_ternary_quad`.
            const int n = QUADS * g + t, index = n < 20 ? n % 4 : 4 + n % 2;
            if (n < 4 || n == 20 || n == 21)
                words[index] = (signed_bytes)(word(b, index) ^ EACH_BYTE(128));
            const lanes_u digits =
                n < 30 ? next_digits(&words[index], ones) : short_ternary_quad(b, n);
            products += PRODUCTS(digits, splat_quad(x + g, t));
            KEEP(products);
        }
        const lanes_i dots = WIDEN((lanes_i)x[g].minus_all, products);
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
