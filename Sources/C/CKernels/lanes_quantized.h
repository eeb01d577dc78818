// SIMD matmul with quantized weights. A quad is four consecutive inputs. Each target defines:
//   DOT(sum, weights, x)  adds the dot product of a quad to `sum`, in each lane
//   BYTES_OFFSET     bias that DOT needs added to signed weights: 0 or 128
//   SHORT_SUMS       1 if, for weights below 64, PRODUCTS(weights, x) gives pairwise 16-bit sums
//                    (lanes_s) and WIDEN(sum, products) adds them to each 32-bit lane
//   LOOK_UP(table, codes)
//                    byte shuffle: looks up codes below 16 in a table that repeats every 16 bytes
//   DOT_SUMS         accumulators (rows times output vectors) that fit in registers
//   KEEP(sum)        optimization barrier that pins `sum` in a register; without it, the compiler
//                    reorders the products by row and spills the operands shared by all rows
//   ROW_STREAMS, PASS_STREAMS
//                    panels read concurrently for one row, and for 2 to DOT_ROWS rows
//   DOT_PREFETCH     1 if passes prefetch the weights of the next stretch
//   BYTES_AHEAD      weight prefetch distance, in bytes, for a pass of several rows; 0 disables
#include "formats.h"

// MARK: decoding a panel

typedef uint32_t lanes_u __attribute__((ext_vector_type(LANES)));
typedef uint32_t loose_u __attribute__((ext_vector_type(LANES), aligned(1), may_alias));
typedef int8_t loose_b __attribute__((ext_vector_type(LANES), aligned(1)));
typedef uint8_t loose_ub __attribute__((ext_vector_type(LANES), aligned(1)));

#define BYTES(value) ((lanes_u)(uint32_t)(0x01010101u * (value)))
#define IS_K(format) ((format) == BORED_Q4_K || (format) == BORED_Q5_K)
/// Scales per group. Q6_K has one for each half of a group.
#define HALF_COUNT(format) ((format) == BORED_Q6_K ? 2 : 1)

INLINE lanes_u load_words(const uint8_t *bytes) { return *(const loose_u *)bytes; }

INLINE lanes_f load_halves(const uint8_t *bytes) {
    return __builtin_convertvector(*(const loose_h *)bytes, lanes_f);
}

INLINE lanes_f load_floats(lanes_u whole) {
    return __builtin_convertvector((lanes_i)whole, lanes_f);
}

/// Returns 2^(exponent - 128), which is subnormal below 2^-126.
INLINE lanes_f load_half_powers(const uint8_t *exponents) {
    lanes_i e = __builtin_convertvector(*(const loose_ub *)exponents, lanes_i);
    // max() selects the subnormal encoding for e < 2, and the normal encoding otherwise.
    return (lanes_f)__builtin_elementwise_max((e - 1) << 23, (e + 1) << 21);
}

/// Decodes a block header into scales [groups * halves][32] and minima [groups][32], with a row
/// stride of `stride` floats.
INLINE void read_head(
    const int format, const uint8_t *block, const int vectors, float *scales, float *minima,
    size_t stride) {
#pragma clang loop unroll(full)
    for (int v = 0; v < vectors; v++) {
        const uint8_t *words = block + 2 * HALVES + v * 4 * LANES;
        scales += v ? LANES : 0;
        if (format == BORED_MXFP4) {
            STORE(scales, load_half_powers(block + v * LANES));
            STORE(scales + stride, load_half_powers(block + BORED_WIDTH + v * LANES));
            continue;
        }
        lanes_f d = load_halves(block + v * 2 * LANES);
        if (format == BORED_Q8_0 || format == BORED_Q4_0) {
            STORE(scales, d);
        } else if (format == BORED_Q6_K) {
            const uint8_t *bytes = block + HALVES + v * LANES;
            for (int part = 0; part < 2 * SUPER_GROUPS; part++) {
                lanes_i s = __builtin_convertvector(
                    *(const loose_b *)(bytes + part * BORED_WIDTH), lanes_i);
                STORE(scales + part * stride, d * __builtin_convertvector(s, lanes_f));
            }
        } else {
            minima += v ? LANES : 0;
            lanes_f dmin = load_halves(block + HALVES + v * 2 * LANES);
            lanes_u a = load_words(words), b = load_words(words + WORDS);
            lanes_u c = load_words(words + 2 * WORDS);
            for (int g = 0; g < 4; g++) {
                STORE(scales + g * stride, d * load_floats(a & 63));
                STORE(minima + g * stride, dmin * load_floats(b & 63));
                lanes_u s = (c & 15) | (a >> 2 & 48), m = (c >> 4 & 15) | (b >> 2 & 48);
                STORE(scales + (g + 4) * stride, d * load_floats(s));
                STORE(minima + (g + 4) * stride, dmin * load_floats(m));
                a >>= 8, b >>= 8, c >>= 8;
            }
        }
    }
}

/// Extracts the `bits` high bits of each weight in a quad, and shifts them above the low nibble.
INLINE lanes_u upper_bits(lanes_u word, int position, int bits) {
    lanes_u moved = position < 4 ? word << (4 - position) : word >> (position - 4);
    return moved & BYTES(bits == 1 ? 0x10 : 0x30);
}

/// Maps 4-bit MXFP4 codes to integers, including BORED_MXFP4_OFFSET.
INLINE lanes_u look_up(lanes_u codes) {
    lanes_u table;
#pragma clang loop unroll(full)
    for (int i = 0; i < LANES; i++) table[i] = bored_mxfp4_table[i % 4];
    return LOOK_UP(table, codes);
}

/// Decodes the weights of quads 2 * pair and 2 * pair + 1 of a group, for output vector v.
INLINE void read_quads(
    const int format, const uint8_t *group, const int pair, const int v, lanes_u *even,
    lanes_u *odd) {
    const uint8_t *from = group + v * 4 * LANES;
    if (format == BORED_Q8_0) {
        *even = load_words(from + 2 * pair * WORDS) ^ BYTES(BYTES_OFFSET);
        *odd = load_words(from + (2 * pair + 1) * WORDS) ^ BYTES(BYTES_OFFSET);
        return;
    }
    lanes_u both = load_words(from + pair * WORDS);
    *even = both & BYTES(0x0F);
    *odd = both >> 4 & BYTES(0x0F);
    if (format == BORED_MXFP4) {
        *even = look_up(*even);
        *odd = look_up(*odd);
    } else if (format == BORED_Q5_K) {
        lanes_u high = load_words(from + NIBBLES);
        *even |= upper_bits(high, 2 * pair, 1);
        *odd |= upper_bits(high, 2 * pair + 1, 1);
    } else if (format == BORED_Q6_K) {
        lanes_u high = load_words(from + NIBBLES + pair / 2 * WORDS);
        *even |= upper_bits(high, pair % 2 * 4, 2);
        *odd |= upper_bits(high, pair % 2 * 4 + 2, 2);
    }
}

// MARK: microkernel for one group

/// Rows per pass. More rows amortize the cost of decoding the weights.
enum { DOT_ROWS = 6, PAIRS = QUADS / 2 };

/// Broadcasts the first or second activation quad of a pair to every lane.
INLINE lanes_i splat_quad(const struct bored_input_group *x, int pair, int second) {
    int32_t quad;
    memcpy(&quad, x->quants + (2 * pair + second) * QUAD, sizeof quad);
    return (lanes_i)quad;
}

/// Decodes a pair of weight quads for `vectors` output vectors, starting at `first_vector`.
INLINE void read_pair(
    const int format, const int vectors, const int first_vector, const uint8_t *group,
    const int pair, lanes_u (*words)[VECTORS]) {
#pragma clang loop unroll(full)
    for (int v = 0; v < vectors; v++)
        read_quads(format, group, pair, first_vector + v, &words[0][v], &words[1][v]);
}

/// Returns the initial value of an integer dot product, which cancels the weights' zero point.
INLINE lanes_i first_dot(const int format, const struct bored_input_group *x, const int half) {
    if (format == BORED_Q4_0) return (lanes_i)(x->minus_all * 8);
    if (format == BORED_MXFP4) return (lanes_i)(x->minus_all * BORED_MXFP4_OFFSET);
    if (format == BORED_Q8_0) return (lanes_i)(x->minus_all * BYTES_OFFSET);
    if (format == BORED_Q6_K)
        return (lanes_i)((half ? x->minus_all - x->minus_first : x->minus_first) * 32);
    return (lanes_i)0;
}

/// Accumulates the integer dot products of `rows` rows by `vectors` output vectors over the inputs
/// that share a scale: half a group for Q6_K, otherwise a whole group.
INLINE void add_dots(
    const int format, const int rows, const int vectors, const int first_vector, const int half,
    const uint8_t *group, const struct bored_input_group *x, size_t x_stride,
    lanes_i (*dots)[VECTORS]) {
    const int count = PAIRS / HALF_COUNT(format);
#pragma clang loop unroll(full)
    for (int pair = half * count; pair < (half + 1) * count; pair++) {
        lanes_u words[2][VECTORS];
        read_pair(format, vectors, first_vector, group, pair, words);
#pragma clang loop unroll(full)
        for (int second = 0; second < 2; second++)
#pragma clang loop unroll(full)
            for (int r = 0; r < rows; r++) {
                lanes_i quad = splat_quad(x + r * x_stride, pair, second);
#pragma clang loop unroll(full)
                for (int v = 0; v < vectors; v++) {
                    dots[r][v] = DOT(dots[r][v], words[second][v], quad);
                    KEEP(dots[r][v]);
                }
            }
    }
}

#if SHORT_SUMS
/// Like `add_dots`, for weights below 64: sums as many quads as fit in 16 bits before widening.
INLINE void add_short_dots(
    const int format, const int rows, const int vectors, const int first_vector, const int half,
    const uint8_t *group, const struct bored_input_group *x, size_t x_stride,
    lanes_i (*dots)[VECTORS]) {
    const int count = PAIRS / HALF_COUNT(format);
    // Each quad adds two products to a 16-bit sum. 2 * 127 times the largest weight times the
    // number of quads (15 * 8, 31 * 4, 63 * 2, or 24 * 4 for MXFP4) stays below 2^15.
    const int together = format == BORED_Q6_K ? 1
        : format == BORED_Q5_K || format == BORED_MXFP4 ? 2
                                                        : 4;
#pragma clang loop unroll(full)
    for (int first = half * count; first < (half + 1) * count; first += together) {
        lanes_s sums[DOT_ROWS][VECTORS];
#pragma clang loop unroll(full)
        for (int pair = first; pair < first + together; pair++) {
            lanes_u words[2][VECTORS];
            read_pair(format, vectors, first_vector, group, pair, words);
#pragma clang loop unroll(full)
            for (int second = 0; second < 2; second++)
#pragma clang loop unroll(full)
                for (int r = 0; r < rows; r++) {
                    lanes_i quad = splat_quad(x + r * x_stride, pair, second);
#pragma clang loop unroll(full)
                    for (int v = 0; v < vectors; v++) {
                        lanes_s products = PRODUCTS(words[second][v], quad);
                        sums[r][v] =
                            pair == first && !second ? products : sums[r][v] + products;
                        KEEP(sums[r][v]);
                    }
                }
        }
#pragma clang loop unroll(full)
        for (int r = 0; r < rows; r++)
#pragma clang loop unroll(full)
            for (int v = 0; v < vectors; v++) dots[r][v] = WIDEN(dots[r][v], sums[r][v]);
    }
}
#endif

/// Adds one group of inputs to the accumulators of `rows` rows by `vectors` output vectors,
/// starting at output vector `first_vector` of the panel.
INLINE void group_tile(
    const int format, const int rows, const int vectors, const int first_vector,
    const uint8_t *group, const float *scales, const float *minima,
    const struct bored_input_group *x, size_t x_stride, lanes_f (*sums)[VECTORS]) {
    const int halves = HALF_COUNT(format);
#pragma clang loop unroll(full)
    for (int half = 0; half < halves; half++) {
        lanes_i dots[DOT_ROWS][VECTORS];
#pragma clang loop unroll(full)
        for (int r = 0; r < rows; r++)
#pragma clang loop unroll(full)
            for (int v = 0; v < vectors; v++)
                dots[r][v] = first_dot(format, x + r * x_stride, half);
#if SHORT_SUMS
        if (format != BORED_Q8_0)
            add_short_dots(
                format, rows, vectors, first_vector, half, group, x, x_stride, dots);
        else
#endif
            add_dots(format, rows, vectors, first_vector, half, group, x, x_stride, dots);
#pragma clang loop unroll(full)
        for (int r = 0; r < rows; r++) {
            lanes_f scale = SPLAT(x[r * x_stride].scale);
            lanes_f weighted = SPLAT(x[r * x_stride].weighted);
#pragma clang loop unroll(full)
            for (int v = 0; v < vectors; v++) {
                lanes_f product = LOAD(scales + half * BORED_WIDTH + v * LANES) * scale;
                lanes_f dot = __builtin_convertvector(dots[r][v], lanes_f);
                lanes_f next = FMA(dot, product, sums[r][v]);
                if (IS_K(format)) next = FMA(-LOAD(minima + v * LANES), weighted, next);
                sums[r][v] = next;
            }
        }
    }
}

// MARK: matmul over panels

// Inputs per stretch (cache block). 8-bit weights must stay in L1. Narrower weights are consumed
// slowly enough to be read from L2.
enum { BYTES_STRETCH = 512, BITS_STRETCH = 2048 };
enum { MOST_STREAMS = ROW_STREAMS > PASS_STREAMS ? ROW_STREAMS : PASS_STREAMS };

/// Returns the weight prefetch distance in bytes for `rows` rows, or -1 for no prefetching.
INLINE int bytes_ahead(const int format, const int rows) {
    if (BYTES_AHEAD && rows > 1) return BYTES_AHEAD;
    // With several rows, 4-bit weights take so long to compute that memory would sit idle.
    if (DOT_PREFETCH && (format == BORED_Q4_0 || format == BORED_MXFP4) && rows > 2) return 4096;
    // The hardware prefetcher needs sequential reads, and these two formats read out of order.
    return format == BORED_Q5_K || format == BORED_Q6_K ? 0 : -1;
}

/// Multiplies `rows` rows by `blocks` blocks of one panel in each of `streams` streams. Accumulates
/// into `y` if `resume` is set, and starts from zero otherwise. Unless `next` is null, also
/// prefetches half as many blocks from there. The first of several passes prefetches its own
/// weights.
INLINE void rows_by_blocks(
    const int format, const int rows, const int streams, const struct bored_product *p,
    const uint8_t *panel, size_t blocks, const struct bored_input_group *x, float *y,
    size_t width, int resume, int is_first, const uint8_t *next) {
    const int V = rows * VECTORS <= DOT_SUMS ? VECTORS : rows * 2 <= DOT_SUMS ? 2 : 1;
    const int ahead = bytes_ahead(format, rows);
    const struct bored_shape *shape = &bored_shapes[format];
    const size_t per_block = shape->block_inputs / GROUP;
    const size_t distance = p->stream_distance * p->panel_stride;
    float scales[MOST_STREAMS][2 * SUPER_GROUPS * BORED_WIDTH] __attribute__((aligned(64)));
    float minima[MOST_STREAMS][SUPER_GROUPS * BORED_WIDTH] __attribute__((aligned(64)));
    lanes_f sums[MOST_STREAMS][VECTORS][DOT_ROWS][VECTORS];
#pragma clang loop unroll(full)
    for (int s = 0; s < streams; s++)
#pragma clang loop unroll(full)
        for (int r = 0; r < rows; r++) {
            const float *from = y + s * p->stream_distance * BORED_WIDTH + r * p->y_stride;
            float whole[BORED_WIDTH] = {0};
            if (resume) memcpy(whole, from, width * sizeof(float));
#pragma clang loop unroll(full)
            for (int v = 0; v < VECTORS; v++) sums[s][v / V][r][v % V] = LOAD(whole + v * LANES);
        }
    for (size_t i = 0; i < blocks; i++) {
#pragma clang loop unroll(full)
        for (int s = 0; s < streams; s++)
            read_head(format, panel + s * distance, VECTORS, scales[s], minima[s], BORED_WIDTH);
        const uint8_t *group = panel + shape->head_bytes;
        for (size_t g = 0; g < per_block; g++, x++, group += shape->group_bytes) {
            if (DOT_PREFETCH && next) {
                // Prefetch into L2, because these weights are needed much later.
#pragma clang loop unroll(full)
                for (size_t line = 0; line < shape->group_bytes / 2; line += 64)
                    __builtin_prefetch(next + line, 0, 2);
                next += shape->group_bytes / 2;
            }
#pragma clang loop unroll(full)
            for (int s = 0; s < streams; s++) {
                const uint8_t *own = group + s * distance;
                if (ahead >= 0 && (is_first || !BYTES_AHEAD))
#pragma clang loop unroll(full)
                    for (size_t line = 0; line < shape->group_bytes; line += 64)
                        __builtin_prefetch(own + ahead + line);
#pragma clang loop unroll(full)
                for (int v = 0; v < VECTORS; v += V)
                    group_tile(
                        format, rows, V, v, own,
                        scales[s] + g * HALF_COUNT(format) * BORED_WIDTH + v * LANES,
                        minima[s] + g * BORED_WIDTH + v * LANES, x, p->group_stride,
                        sums[s][v / V]);
            }
        }
        panel += shape->block_bytes * BORED_WIDTH;
    }
#pragma clang loop unroll(full)
    for (int s = 0; s < streams; s++)
#pragma clang loop unroll(full)
        for (int r = 0; r < rows; r++) {
            float *to = y + s * p->stream_distance * BORED_WIDTH + r * p->y_stride;
            float whole[BORED_WIDTH];
#pragma clang loop unroll(full)
            for (int v = 0; v < VECTORS; v++) STORE(whole + v * LANES, sums[s][v / V][r][v % V]);
            memcpy(to, whole, width * sizeof(float));
        }
}

#define ROWS_CASE(R)                                                                \
    case R:                                                                         \
        rows_by_blocks(                                                             \
            format, R, 1, p, from, count, x, y, width, start > 0, pass == 0, next); \
        break

/// Multiplies all rows by one panel, in passes of nearly equal size. With several passes, each
/// stretch of the panel stays in cache until all rows are done, and the first two passes prefetch
/// the next stretch.
INLINE void rows_by_quantized_panel(
    const int format, const struct bored_product *p, const uint8_t *panel, float *first,
    size_t width) {
    const struct bored_shape *shape = &bored_shapes[format];
    size_t passes = (p->row_count + DOT_ROWS - 1) / DOT_ROWS;
    size_t blocks = p->input_count / shape->block_inputs;
    const size_t inputs = format == BORED_Q8_0 ? BYTES_STRETCH : BITS_STRETCH;
    size_t stretch = passes > 1 ? inputs / shape->block_inputs : blocks;
    for (size_t start = 0; start < blocks; start += stretch) {
        size_t count = blocks - start < stretch ? blocks - start : stretch;
        size_t byte_count = count * shape->block_bytes * BORED_WIDTH;
        const uint8_t *from = panel + start * shape->block_bytes * BORED_WIDTH;
        for (size_t pass = 0, row = 0; pass < passes; pass++) {
            size_t size = p->row_count / passes + (pass < p->row_count % passes);
            const struct bored_input_group *x =
                p->groups + row * p->group_stride + start * (shape->block_inputs / GROUP);
            float *y = first + row * p->y_stride;
            const uint8_t *next = NULL;
            if (passes > 1 && pass < 2) next = from + byte_count + pass * (byte_count / 2);
            switch (size) {
                ROWS_CASE(1);
                ROWS_CASE(2);
                ROWS_CASE(3);
                ROWS_CASE(4);
                ROWS_CASE(5);
                ROWS_CASE(6);
            }
            row += size;
        }
    }
}

#define STREAMS_CASE(R)                                                                    \
    case R:                                                                                \
        rows_by_blocks(                                                                    \
            format, R, R == 1 ? ROW_STREAMS : PASS_STREAMS, p, from, blocks, p->groups, y, \
            BORED_WIDTH, 0, 1, NULL);                                                      \
        break

/// Multiplies a few rows by one full panel from each of the matmul's streams.
INLINE void rows_by_quantized_streams(
    const int format, const struct bored_product *p, const uint8_t *from, float *y) {
    size_t blocks = p->input_count / bored_shapes[format].block_inputs;
    switch (p->row_count) {
        STREAMS_CASE(1);
#if PASS_STREAMS > 1
        STREAMS_CASE(2);
        STREAMS_CASE(3);
        STREAMS_CASE(4);
        STREAMS_CASE(5);
        STREAMS_CASE(6);
#endif
    }
}

INLINE void rows_by_quantized_panels(const int format, const struct bored_product *p) {
    const size_t most = p->row_count == 1 ? 1 : PASS_STREAMS > 1 ? DOT_ROWS : 0;
    const size_t streams = p->row_count == 1 ? ROW_STREAMS : PASS_STREAMS;
    const int together = p->stream_count > 1 && p->stream_count == streams && p->row_count <= most;
    for (size_t s = 0; s < (together || p->stream_count < 2 ? 1 : p->stream_count); s++)
        for (size_t panel = p->panel_begin; panel < p->panel_end; panel++) {
            size_t i = panel + s * p->stream_distance, left = p->output_count - i * BORED_WIDTH;
            const uint8_t *from = p->panels + i * p->panel_stride;
            float *y = p->y + i * BORED_WIDTH;
            if (together)
                rows_by_quantized_streams(format, p, from, y);
            else
                rows_by_quantized_panel(
                    format, p, from, y, left < BORED_WIDTH ? left : BORED_WIDTH);
        }
}

#define FORMAT_FUNCTION(format)                                      \
    FUNCTION void multiply_##format(const struct bored_product *p) { \
        rows_by_quantized_panels(BORED_##format, p);                 \
    }

FORMAT_FUNCTION(Q8_0)
FORMAT_FUNCTION(Q4_0)
FORMAT_FUNCTION(Q4_K)
FORMAT_FUNCTION(Q5_K)
FORMAT_FUNCTION(Q6_K)
FORMAT_FUNCTION(MXFP4)

static void multiply_quantized(const struct bored_product *p) {
    switch (p->format) {
    case BORED_Q8_0: multiply_Q8_0(p); break;
    case BORED_Q4_0: multiply_Q4_0(p); break;
    case BORED_Q4_K: multiply_Q4_K(p); break;
    case BORED_Q5_K: multiply_Q5_K(p); break;
    case BORED_Q6_K: multiply_Q6_K(p); break;
    case BORED_MXFP4: multiply_MXFP4(p); break;
    }
}

// MARK: activation quantization

FUNCTION void quantize(const float *x, size_t count, struct bored_input_group *groups) {
    enum { PARTS_OF_GROUP = GROUP / LANES };
    for (size_t g = 0; g < count / GROUP; g++, x += GROUP, groups++) {
        lanes_i top = 0;
#pragma clang loop unroll(full)
        for (int part = 0; part < PARTS_OF_GROUP; part++) {
            lanes_i magnitude = *(const loose_i *)(x + part * LANES) & 0x7FFFFFFF;
            top = __builtin_elementwise_max(top, magnitude);
        }
        uint32_t largest = (uint32_t)__builtin_reduce_max(top);
        if (largest < BORED_SMALLEST_BITS || largest >= BORED_INFINITY_BITS) {
            bored_scalar_kernels.quantize(x, GROUP, groups);
            continue;
        }
        float highest = bored_float_of_bits(largest);
        lanes_f factor = SPLAT(127.0f / highest);
        lanes_i sums[2] = {0};
#pragma clang loop unroll(full)
        for (int part = 0; part < PARTS_OF_GROUP; part++) {
            // Adding 1.5 * 2^23 leaves the nearest integer in the low mantissa bits.
            lanes_f shifted = LOAD(x + part * LANES) * factor + SPLAT(BORED_ROUNDING);
            lanes_i whole = (lanes_i)shifted - (lanes_i)0x4B400000;
            *(loose_b *)(groups->quants + part * LANES) =
                __builtin_convertvector(whole, loose_b);
            sums[part * LANES >= GROUP / 2] += whole;
        }
        int32_t first = __builtin_reduce_add(sums[0]);
        int32_t all = first + __builtin_reduce_add(sums[1]);
        groups->scale = highest / 127.0f;
        groups->weighted = (float)all * groups->scale;
        groups->minus_all = -all;
        groups->minus_first = -first;
    }
}
