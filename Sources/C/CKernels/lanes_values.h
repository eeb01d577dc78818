// The SIMD sum over the values of an 8-bit KV cache. Each target defines:
//   VALUE_SUMS       accumulators (rows times output vectors) per tile
// and, unless its DOT or PRODUCTS takes unsigned bytes first:
//   WEIGH(sum, weights, values)
//                    adds the dot product of a quad, whose weights are 0 to 127, to `sum`

#ifndef WEIGH
#if SHORT_SUMS
#define WEIGH(sum, weights, values) WIDEN(sum, PRODUCTS(weights, values))
#else
#define WEIGH DOT
#endif
#endif

enum { VALUE_TILE_ROWS = VALUE_SUMS / VECTORS };

/// Adds one group of 32 positions to the outputs of `rows` rows, starting at `first`.
INLINE void weigh_group(const int rows, const struct bored_value_sum *s, size_t first, size_t g) {
    const struct bored_input_group *x = s->weights + first * s->weight_stride + g;
    const uint8_t *values = s->values + g * QUADS * WORDS;
    lanes_i dots[VALUE_TILE_ROWS][VECTORS] = {{0}};
    UNROLLED for (int t = 0; t < QUADS; t++) {
        lanes_u quads[VECTORS];
        UNROLLED for (int v = 0; v < VECTORS; v++)
            quads[v] = word_at((panel_block){values, v * LANES, 0}, t * WORDS);
        if (!first)
            for (int line = 0; line < WORDS; line += 64)
                __builtin_prefetch(values + (2 * QUADS + t) * WORDS + line);
        UNROLLED for (int r = 0; r < rows; r++) {
            lanes_i weights = splat_quad(x + r * s->weight_stride, t);
            UNROLLED for (int v = 0; v < VECTORS; v++) {
                dots[r][v] = WEIGH(dots[r][v], weights, quads[v]);
                KEEP(dots[r][v]);
            }
        }
    }
    UNROLLED for (int r = 0; r < rows; r++) {
        const lanes_f scale = SPLAT(x[r * s->weight_stride].scale);
        float *y = s->y + (first + r) * s->y_stride;
        UNROLLED for (int v = 0; v < VECTORS; v++)
            STORE(y + v * LANES, FMA(float_of((lanes_u)dots[r][v]), scale, LOAD(y + v * LANES)));
    }
}

FUNCTION void sum_values(const struct bored_value_sum *given) {
    const struct bored_value_sum s = *given;
    for (size_t g = 0; g < s.group_count; g++) {
        size_t row = 0;
        for (; row + VALUE_TILE_ROWS <= s.row_count; row += VALUE_TILE_ROWS)
            weigh_group(VALUE_TILE_ROWS, &s, row, g);
        for (; row < s.row_count; row++) weigh_group(1, &s, row, g);
    }
}
