// The quantized matmul's microkernel: one group of 32 inputs, for a few rows by a few vectors of
// outputs. Each target defines:
//   DOT(sum, weights, x)  adds the dot product of a quad to `sum`, in each lane
//   BYTES_OFFSET     bias that DOT needs added to signed weights: 0 or 128
//   SHORT_SUMS       1 if, for unsigned weights, PRODUCTS(weights, x) gives pairwise 16-bit sums
//                    (lanes_s) and WIDEN(sum, products) adds them to each 32-bit lane
//   DOT_SUMS, UNPACKED_SUMS
//                    accumulators (rows times output vectors) per tile, for weights that are
//                    decoded in registers and for unpacked ones
//   KEEP(sum)        optimization barrier that pins `sum` in a register; without it, the compiler
//                    reorders the products by row and spills the operands shared by all rows
//   IN_PHASES        optional: 1 to finish each step of scaling for a whole tile before the next
//                    begins, because chains of dependent instructions would fill the scheduler
//   OWN_DOTS         optional: a header whose `add_dots` replaces the one here, and with it DOT

#ifndef IN_PHASES
#define IN_PHASES 0
#endif
#define EACH_SUM UNROLLED for (int r = 0; r < rows; r++) UNROLLED for (int v = 0; v < vectors; v++)

/// A single row has too few accumulators to gain from phases.
INLINE int in_phases(const int rows) { return IN_PHASES && rows > 1; }

/// Rows per pass. More rows amortize the cost of loading and decoding the weights.
enum { DOT_ROWS = 6, PAIRS = QUADS / 2 };

/// Stands for quants that are already decoded to one byte each, as [quad][output][4].
enum { UNPACKED = -1 };

/// What the microkernel needs to know about a format. All but `zero_point` must be compile-time
/// constants.
struct tile_kind {
    /// The format to decode, or UNPACKED.
    int format;
    int traits, largest, zero_point;
};

/// The signs of a group of weights whose quants are unpacked as magnitudes.
struct group_signs {
    /// All ones in the byte of each negative weight, as [quad][output].
    lanes_i masks[QUADS][VECTORS];
    /// The sum of each output's negative weights' magnitudes.
    lanes_i negative_sums[VECTORS];
};

/// One group of a panel. The scales and minimums are decoded, as [part][output].
struct tile_weights {
    const uint8_t *block;
    int group;
    const float *scales, *minimums;
    /// Only if the quants are magnitudes (`is_sign_magnitude`).
    const struct group_signs *signs;
};

/// Whether a kind's quants are magnitudes, with the signs apart. PRODUCTS needs unsigned weights,
/// so their signs have to move to the activations. An XOR, which runs on more ports than a
/// negation, gives -x - 1, and `negative_sums` makes up for the difference.
INLINE int is_sign_magnitude(const struct tile_kind kind) {
    return SHORT_SUMS && kind.format == UNPACKED && kind.traits & BORED_SIGNED;
}

INLINE struct tile_kind kind_of(const int format) {
    const struct bored_format *shape = &bored_formats[format];
    return (struct tile_kind){format, shape->traits, shape->largest, shape->zero_point};
}

/// Returns how many quads can be summed in 16 bits. Each adds two products of up to 127 * largest.
INLINE int quads_per_short_sum(const int largest) {
    return largest <= 16 ? 8 : largest <= 32 ? 4 : largest <= 64 ? 2 : 1;
}

/// Broadcasts one quad of activations to every lane.
INLINE lanes_i splat_quad(const struct bored_input_group *x, int quad) {
    int32_t bytes;
    memcpy(&bytes, x->quants + quad * QUAD, sizeof bytes);
    return (lanes_i)bytes;
}

/// Decodes a pair of quads of group `g` as DOT takes them.
INLINE quad_pair read_pair(const struct tile_kind kind, panel_block b, int g, const int pair) {
    if (kind.format == UNPACKED)
        return pair_of(word_at(b, 2 * pair * WORDS), word_at(b, (2 * pair + 1) * WORDS));
    quad_pair quads = read_quads(kind.format, b, g, pair);
    const uint32_t offset = kind.traits & BORED_SIGNED ? EACH_BYTE(BYTES_OFFSET) : 0;
    return pair_of(quads.even ^ offset, quads.odd ^ offset);
}

/// Decodes all quads of group `g` for one vector of outputs.
INLINE void decode_lanes(const int format, panel_block b, int g, lanes_u *quads) {
#ifdef ZIP_LOW
    if (format == BORED_IQ2_XXS)
        shuffle_iq2_xxs(b, g, quads);
    else if (format == BORED_IQ3_XXS)
        shuffle_iq3_xxs(b, g, quads);
    else
#endif
        UNROLLED for (int p = 0; p < PAIRS; p++) {
            quad_pair pair = read_pair(kind_of(format), b, g, p);
            quads[2 * p] = pair.even, quads[2 * p + 1] = pair.odd;
        }
}

INLINE void unpack_lanes(const int format, panel_block b, int g, lanes_u *quants) {
    lanes_u quads[QUADS];
    decode_lanes(format, b, g, quads);
    UNROLLED for (int t = 0; t < QUADS; t++) quants[t * VECTORS + b.lane / LANES] = quads[t];
}

/// Decodes group `g` of a block to one byte per weight.
INLINE void unpack_group(const int format, const uint8_t *block, int g, lanes_u *quants) {
#ifdef GATHER
    if (bored_formats[format].traits & BORED_CODEBOOK && bored_gathers_quickly) {
#pragma nounroll
        for (int lane = 0; lane < BORED_WIDTH; lane += LANES)
            unpack_lanes(format, (panel_block){block, lane, 1}, g, quants);
        return;
    }
#endif
#pragma nounroll
    for (int lane = 0; lane < BORED_WIDTH; lane += LANES)
        unpack_lanes(format, (panel_block){block, lane, 0}, g, quants);
}

/// Returns the negated sum of the activation quants in one part of a group.
INLINE int32_t minus_total(const int traits, const struct bored_input_group *x, const int part) {
    if (!(traits & BORED_HALF_SCALES)) return x->minus_all;
    return part ? x->minus_all - x->minus_first : x->minus_first;
}

#ifdef OWN_DOTS
#include OWN_DOTS
#else
/// Accumulates the integer dot products of `rows` rows by `vectors` output vectors over the inputs
/// that share a scale.
INLINE void add_dots(
    const struct tile_kind kind, const int rows, const int vectors, const int first_vector,
    const int part, const struct tile_weights w, const struct bored_input_group *x,
    size_t x_stride, lanes_i (*dots)[VECTORS]) {
    const int count = PAIRS / parts_of_group(kind.traits);
#if SHORT_SUMS
    const int together = quads_per_short_sum(kind.largest) < 2 * count
        ? quads_per_short_sum(kind.largest)
        : 2 * count;
    lanes_s sums[DOT_ROWS][VECTORS];
#endif
    UNROLLED for (int pair = part * count; pair < (part + 1) * count; pair++) {
        quad_pair pairs[VECTORS];
        UNROLLED for (int v = 0; v < vectors; v++)
            pairs[v] = read_pair(
                kind, (panel_block){w.block, (first_vector + v) * LANES, 0}, w.group, pair);
        UNROLLED for (int t = 2 * pair; t < 2 * pair + 2; t++)
            UNROLLED for (int r = 0; r < rows; r++) {
                lanes_i quad = splat_quad(x + r * x_stride, t);
                UNROLLED for (int v = 0; v < vectors; v++) {
                    lanes_u weights = t % 2 ? pairs[v].odd : pairs[v].even;
#if SHORT_SUMS
                    if (!(kind.traits & BORED_SIGNED) || is_sign_magnitude(kind)) {
                        lanes_i masks = 0;
                        if (is_sign_magnitude(kind)) masks = w.signs->masks[t][first_vector + v];
                        lanes_s products = PRODUCTS(weights, quad ^ masks);
                        sums[r][v] = t % together ? sums[r][v] + products : products;
                        KEEP(sums[r][v]);
                        if (in_phases(rows) && together == 2 * count) continue;
                        if ((t + 1) % together == 0) dots[r][v] = WIDEN(dots[r][v], sums[r][v]);
                        if (together == 1) KEEP(dots[r][v]);
                        continue;
                    }
#endif
                    dots[r][v] = DOT(dots[r][v], weights, quad);
                    KEEP(dots[r][v]);
                }
            }
    }
#if SHORT_SUMS
    if (in_phases(rows) && together == 2 * count)
        EACH_SUM {
            dots[r][v] = WIDEN(dots[r][v], sums[r][v]);
            KEEP(dots[r][v]);
        }
#endif
}
#endif

/// Scales a tile's dot products over one part of a group, and adds them to its accumulators.
INLINE void add_scaled(
    const int traits, const int rows, const int vectors, const int first_vector, const int part,
    const float *scales, const float *minimums, const struct bored_input_group *x, size_t x_stride,
    lanes_i (*dots)[VECTORS], lanes_f (*sums)[VECTORS]) {
    lanes_f tile[DOT_ROWS][VECTORS], factors[VECTORS], own = 0;
    EACH_SUM {
        tile[r][v] = float_of((lanes_u)dots[r][v]);
        if (in_phases(rows)) KEEP(tile[r][v]);
    }
    EACH_SUM {
        if (r == 0) factors[v] = LOAD(scales + v * LANES);
        if (v == 0) own = SPLAT(x[r * x_stride].scale);
        tile[r][v] = FMA(tile[r][v], factors[v] * own, sums[r][first_vector + v]);
        if (in_phases(rows)) KEEP(tile[r][v]);
    }
    if (traits & BORED_MINIMUMS)
        EACH_SUM {
            const struct bored_input_group *row = x + r * x_stride;
            if (r == 0) factors[v] = LOAD(minimums + v * LANES);
            if (v == 0)
                own = traits & BORED_HALF_SCALES
                    ? float_of((lanes_u)(lanes_i)-minus_total(traits, row, part)) * row->scale
                    : SPLAT(row->weighted);
            tile[r][v] = FMA(-factors[v], own, tile[r][v]);
            if (in_phases(rows)) KEEP(tile[r][v]);
        }
    EACH_SUM sums[r][first_vector + v] = tile[r][v];
}

/// Adds one group of inputs to the accumulators of `rows` rows by `vectors` output vectors,
/// starting at output vector `first_vector` of the panel.
INLINE void group_tile(
    const struct tile_kind kind, const int rows, const int vectors, const int first_vector,
    const struct tile_weights w, const struct bored_input_group *x, size_t x_stride,
    lanes_f (*sums)[VECTORS]) {
    const int zero_point = kind.traits & BORED_SIGNED ? BYTES_OFFSET : kind.zero_point;
    UNROLLED for (int part = 0; part < parts_of_group(kind.traits); part++) {
        lanes_i dots[DOT_ROWS][VECTORS];
        UNROLLED for (int r = 0; r < rows; r++)
            UNROLLED for (int v = 0; v < vectors; v++)
                dots[r][v] = is_sign_magnitude(kind)
                    ? w.signs->negative_sums[first_vector + v]
                    : (lanes_i)(minus_total(kind.traits, x + r * x_stride, part) * zero_point);
        add_dots(kind, rows, vectors, first_vector, part, w, x, x_stride, dots);
        const int at = part * BORED_WIDTH + first_vector * LANES;
        const int step = in_phases(rows) ? rows : 1;
        UNROLLED for (int r = 0; r < rows; r += step)
            add_scaled(
                kind.traits, step, vectors, first_vector, part, w.scales + at, w.minimums + at,
                x + r * x_stride, x_stride, dots + r, sums + r);
#ifdef OWN_DOTS
        // Otherwise the compiler starts the next products early, and runs out of registers.
        UNROLLED for (int r = 0; r < rows; r++)
            UNROLLED for (int v = 0; v < vectors; v++) KEEP(sums[r][first_vector + v]);
#endif
    }
}

/// Returns the output vectors (1, 2 or 4) in a tile of `rows` rows and up to `most` accumulators.
INLINE int tile_vectors(const int rows, const int most) {
    return VECTORS >= 4 && rows * 4 <= most ? 4 : rows * 2 <= most ? 2 : 1;
}

/// Adds one group of inputs to the accumulators of `rows` rows by a whole panel, in as few tiles as
/// fit in the registers.
INLINE void group_tiles(
    struct tile_kind kind, const int rows, struct tile_weights w,
    const struct bored_input_group *x, size_t x_stride, lanes_f (*sums)[VECTORS]) {
    lanes_u quants[QUADS * VECTORS];
    if (kind.traits & BORED_CODEBOOK) {
        // A codebook lookup needs all the registers for itself.
        unpack_group(kind.format, w.block, w.group, quants);
        kind.format = UNPACKED;
        w.block = (const uint8_t *)quants;
    }
    const int vectors = tile_vectors(rows, kind.format == UNPACKED ? UNPACKED_SUMS : DOT_SUMS);
    UNROLLED for (int v = 0; v < VECTORS; v += vectors)
        group_tile(kind, rows, vectors, v, w, x, x_stride, sums);
}

/// Decodes the scales and minimums of a whole block, as [part][output].
INLINE void read_block_factors(
    const int format, const uint8_t *block, float *restrict scales, float *restrict minimums) {
    const struct bored_format *shape = &bored_formats[format];
    const int parts = shape->block_inputs / GROUP * parts_of_group(shape->traits);
#if LANES == 4
    // Unrolled, the code for eight vectors would spill.
#pragma nounroll
#else
    UNROLLED
#endif
    for (int lane = 0; lane < BORED_WIDTH; lane += LANES)
        UNROLLED for (int k = 0; k < parts; k++) {
            part_factors factors = read_factors(format, (panel_block){block, lane, 0}, k);
            STORE(scales + k * BORED_WIDTH + lane, factors.scale);
            if (shape->traits & BORED_MINIMUMS)
                STORE(minimums + k * BORED_WIDTH + lane, factors.minimum);
        }
}

/// Loads the accumulators of one row from the first `width` outputs of `y`, or zeros them.
INLINE void load_sums(lanes_f *sums, const float *y, size_t width, int resume) {
    float padded[BORED_WIDTH];
    if (resume && width < BORED_WIDTH) {
        memset(padded, 0, sizeof padded);
        y = memcpy(padded, y, width * sizeof(float));
    }
    UNROLLED for (int v = 0; v < VECTORS; v++) sums[v] = resume ? LOAD(y + v * LANES) : SPLAT(0);
}

INLINE void store_sums(const lanes_f *sums, float *y, size_t width) {
    float padded[BORED_WIDTH], *target = width < BORED_WIDTH ? padded : y;
    UNROLLED for (int v = 0; v < VECTORS; v++) STORE(target + v * LANES, sums[v]);
    if (width < BORED_WIDTH) memcpy(y, padded, width * sizeof(float));
}

/// Returns the number of rows in one of `passes` passes of nearly equal size.
static inline size_t rows_in_pass(size_t row_count, size_t passes, size_t pass) {
    return row_count / passes + (pass < row_count % passes);
}
