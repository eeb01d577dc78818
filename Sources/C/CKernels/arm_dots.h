// The integer dot products of the quantized microkernel on ARM. Included by lanes_tile.h. Each
// target defines HAS_SDOT and HAS_SMMLA, and gets an `add_dots` for its best instruction. All of
// them multiply signed bytes, which also serves unsigned quants, because none exceeds 127.

/// Converts a decoded pair of quads to the form in which several rows multiply it: centered on zero
/// and, for smmla, as eight inputs each of outputs 0 and 1 (`even`) and of outputs 2 and 3 (`odd`).
INLINE quad_pair arrange_pair(quad_pair pair, const int zero_point) {
    lanes_u even = (lanes_u)((lanes_bytes)pair.even - (uint8_t)zero_point);
    lanes_u odd = (lanes_u)((lanes_bytes)pair.odd - (uint8_t)zero_point);
    if (!HAS_SMMLA) return pair_of(even, odd);
    return pair_of(
        __builtin_shufflevector(even, odd, 0, 4, 1, 5),
        __builtin_shufflevector(even, odd, 2, 6, 3, 7));
}

/// Reads one pair of quads for each of a tile's output vectors.
INLINE void read_pairs(
    const struct tile_kind kind, const int vectors, const int first_vector,
    const struct tile_weights w, const int pair, quad_pair *pairs) {
    UNROLLED for (int v = 0; v < vectors; v++)
        pairs[v] =
            read_pair(kind, (panel_block){w.block, (first_vector + v) * LANES, 0}, w.group, pair);
}

/// Loads the next 16 activation quants of each row, if a pair of quads is the first to need them.
INLINE void load_halves(
    const int rows, const int pair, const struct bored_input_group *x, size_t x_stride,
    int8x16_t *halves) {
    if (pair % 2) return;
    UNROLLED for (int r = 0; r < rows; r++) halves[r] = vld1q_s8(x[r * x_stride].quants + 8 * pair);
}

#if HAS_SMMLA
/// Multiplies two rows by two outputs per instruction. An odd last row is paired with itself.
INLINE void add_dots(
    const struct tile_kind kind, const int rows, const int vectors, const int first_vector,
    const int part, const struct tile_weights w, const struct bored_input_group *x,
    size_t x_stride, lanes_i (*dots)[VECTORS]) {
    const int count = PAIRS / parts_of_group(kind.traits);
    // Each holds two outputs of one row, and then the same outputs of the next row.
    int32x4_t squares[DOT_ROWS / 2][VECTORS][2] = {0};
    int8x16_t halves[DOT_ROWS];
    UNROLLED for (int pair = part * count; pair < (part + 1) * count; pair++) {
        quad_pair pairs[VECTORS];
        read_pairs(kind, vectors, first_vector, w, pair, pairs);
        load_halves(rows, pair, x, x_stride, halves);
        UNROLLED for (int r = 0; r < rows; r += 2) {
            int64x2_t upper = (int64x2_t)halves[r], lower = (int64x2_t)halves[r + (r + 1 < rows)];
            int8x16_t both =
                (int8x16_t)(pair % 2 ? vzip2q_s64(upper, lower) : vzip1q_s64(upper, lower));
            UNROLLED for (int v = 0; v < vectors; v++) {
                int32x4_t *own = squares[r / 2][v];
                own[0] = vmmlaq_s32(own[0], both, (int8x16_t)pairs[v].even);
                own[1] = vmmlaq_s32(own[1], both, (int8x16_t)pairs[v].odd);
            }
        }
    }
    UNROLLED for (int r = 0; r < rows; r++)
        UNROLLED for (int v = 0; v < vectors; v++) {
            int64x2_t left = (int64x2_t)squares[r / 2][v][0];
            int64x2_t right = (int64x2_t)squares[r / 2][v][1];
            dots[r][v] += (lanes_i)(r % 2 ? vzip2q_s64(left, right) : vzip1q_s64(left, right));
        }
}
#elif HAS_SDOT
/// Adds the dot products with quad `t % 4` of `x`. The instruction picks the quad itself, so one
/// register holds four.
INLINE lanes_i dot_by_element(lanes_i sum, lanes_u weights, int8x16_t x, const int t) {
    switch (t % 4) {
    case 0: return (lanes_i)vdotq_laneq_s32((int32x4_t)sum, (int8x16_t)weights, x, 0);
    case 1: return (lanes_i)vdotq_laneq_s32((int32x4_t)sum, (int8x16_t)weights, x, 1);
    case 2: return (lanes_i)vdotq_laneq_s32((int32x4_t)sum, (int8x16_t)weights, x, 2);
    default: return (lanes_i)vdotq_laneq_s32((int32x4_t)sum, (int8x16_t)weights, x, 3);
    }
}

INLINE void add_dots(
    const struct tile_kind kind, const int rows, const int vectors, const int first_vector,
    const int part, const struct tile_weights w, const struct bored_input_group *x,
    size_t x_stride, lanes_i (*dots)[VECTORS]) {
    const int count = PAIRS / parts_of_group(kind.traits);
    int8x16_t halves[DOT_ROWS];
    UNROLLED for (int pair = part * count; pair < (part + 1) * count; pair++) {
        quad_pair pairs[VECTORS];
        read_pairs(kind, vectors, first_vector, w, pair, pairs);
        load_halves(rows, pair, x, x_stride, halves);
        UNROLLED for (int t = 2 * pair; t < 2 * pair + 2; t++)
            UNROLLED for (int r = 0; r < rows; r++)
                UNROLLED for (int v = 0; v < vectors; v++) {
                    lanes_u weights = t % 2 ? pairs[v].odd : pairs[v].even;
                    dots[r][v] = dot_by_element(dots[r][v], weights, halves[r], t);
                }
        // Otherwise the compiler decodes too far ahead, and runs out of registers.
        if (rows == 1) UNROLLED for (int v = 0; v < vectors; v++) KEEP(dots[0][v]);
    }
}
#else
/// Sums as many products in 16 bits as fit, because widening costs as much as multiplying.
INLINE void add_dots(
    const struct tile_kind kind, const int rows, const int vectors, const int first_vector,
    const int part, const struct tile_weights w, const struct bored_input_group *x,
    size_t x_stride, lanes_i (*dots)[VECTORS]) {
    const int count = PAIRS / parts_of_group(kind.traits);
    // A 16-bit lane takes one product of each quad here, not two.
    const int most = 2 * quads_per_short_sum(kind.largest);
    const int together = most < 2 * count ? most : 2 * count;
    // Both have outputs 0 and 1 in their first vector, and outputs 2 and 3 in their second.
    int16x8_t shorts[DOT_ROWS][VECTORS][2];
    int32x4_t longs[DOT_ROWS][VECTORS][2] = {0};
    UNROLLED for (int pair = part * count; pair < (part + 1) * count; pair++) {
        quad_pair pairs[VECTORS];
        read_pairs(kind, vectors, first_vector, w, pair, pairs);
        UNROLLED for (int r = 0; r < rows; r++)
            UNROLLED for (int t = 2 * pair; t < 2 * pair + 2; t++) {
                int8x16_t quad = (int8x16_t)splat_quad(x + r * x_stride, t);
                UNROLLED for (int v = 0; v < vectors; v++) {
                    int8x16_t weights = (int8x16_t)(t % 2 ? pairs[v].odd : pairs[v].even);
                    int16x8_t products[2] = {
                        vmull_s8(vget_low_s8(weights), vget_low_s8(quad)),
                        vmull_high_s8(weights, quad)};
                    UNROLLED for (int i = 0; i < 2; i++) {
                        int16x8_t *sum = &shorts[r][v][i];
                        *sum = t % together ? *sum + products[i] : products[i];
                        KEEP(*sum);
                    }
                }
                if ((t + 1) % together) continue;
                UNROLLED for (int v = 0; v < vectors; v++)
                    UNROLLED for (int i = 0; i < 2; i++) {
                        longs[r][v][i] = vpadalq_s16(longs[r][v][i], shorts[r][v][i]);
                        KEEP(longs[r][v][i]);
                    }
            }
    }
    UNROLLED for (int r = 0; r < rows; r++)
        UNROLLED for (int v = 0; v < vectors; v++)
            dots[r][v] += (lanes_i)vpaddq_s32(longs[r][v][0], longs[r][v][1]);
}
#endif
