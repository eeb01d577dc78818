// Products with quantised weights, on vectors of LANES numbers. A level's file defines
//   DOT(sum, weights, x)  sum plus the products of a quad, in each lane
//   BYTES_OFFSET     what DOT wants added to weights that have a sign: 0 or 128
//   SHORT_SUMS       1 where PRODUCTS(weights, x) of quads of weights below 64 are sums of two in
//                    16 bits (lanes_s), and WIDEN(sum, products) adds them up in each lane
//   LOOK_UP(table, codes)
//                    bytes below 16 replaced by those of a table, which is repeated every 16 bytes
//   DOT_SUMS         sums of rows times vectors of outputs that fit the registers together
//   KEEP(sum)        makes the compiler keep the sum in a register at this point; it would
//                    otherwise group the products by row and spill what all rows need
//   ROW_STREAMS, PASS_STREAMS
//                    panels that one row reads side by side, and 2 to DOT_ROWS rows
//   DOT_PREFETCH     1 where passes prefetch the weights of the next stretch
//   BYTES_AHEAD      how many bytes ahead a pass of several rows prefetches weights; 0: not at all
#include "formats.h"

// MARK: reading a panel

typedef uint32_t lanes_u __attribute__((ext_vector_type(LANES)));
typedef uint32_t loose_u __attribute__((ext_vector_type(LANES), aligned(1), may_alias));
typedef int8_t loose_b __attribute__((ext_vector_type(LANES), aligned(1)));
typedef uint8_t loose_ub __attribute__((ext_vector_type(LANES), aligned(1)));

#define BYTES(value) ((lanes_u)(uint32_t)(0x01010101u * (value)))
#define IS_K(format) ((format) == BORED_Q4_K || (format) == BORED_Q5_K)
/// Scales of a group: Q6_K has one for each half.
#define HALF_COUNT(format) ((format) == BORED_Q6_K ? 2 : 1)

INLINE lanes_u load_words(const uint8_t *bytes) { return *(const loose_u *)bytes; }

INLINE lanes_f load_halves(const uint8_t *bytes) {
    return __builtin_convertvector(*(const loose_h *)bytes, lanes_f);
}

INLINE lanes_f load_floats(lanes_u whole) {
    return __builtin_convertvector((lanes_i)whole, lanes_f);
}

/// 2^(exponent - 128), below 2^-126 a subnormal number.
INLINE lanes_f load_half_powers(const uint8_t *exponents) {
    lanes_i e = __builtin_convertvector(*(const loose_ub *)exponents, lanes_i);
    // The bits of the normal number; below 2, of the subnormal one, which are more there.
    return (lanes_f)__builtin_elementwise_max((e - 1) << 23, (e + 1) << 21);
}

/// What a block's groups are scaled by: scales [groups * halves][32] and minima [groups][32], each
/// row `stride` floats from the one before.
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

/// The upper bits of a quad's weights, moved to where the lower four end. `bits` for each.
INLINE lanes_u upper_bits(lanes_u word, int position, int bits) {
    lanes_u moved = position < 4 ? word << (4 - position) : word >> (position - 4);
    return moved & BYTES(bits == 1 ? 0x10 : 0x30);
}

/// The whole numbers of MXFP4's four bits, with their offset.
INLINE lanes_u look_up(lanes_u codes) {
    lanes_u table;
#pragma clang loop unroll(full)
    for (int i = 0; i < LANES; i++) table[i] = bored_mxfp4_table[i % 4];
    return LOOK_UP(table, codes);
}

/// The weights of quads 2 * pair and 2 * pair + 1 of a group, for vector v of the panel.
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

// MARK: rows times one group of a panel

/// Rows of one pass: the more, the less is spent on reading the weights.
enum { DOT_ROWS = 6, PAIRS = QUADS / 2 };

/// A row's quad, the second of a pair or the first, in every lane.
INLINE lanes_i splat_quad(const struct bored_input_group *x, int pair, int second) {
    int32_t quad;
    memcpy(&quad, x->quants + (2 * pair + second) * QUAD, sizeof quad);
    return (lanes_i)quad;
}

/// A pair of quads of weights, for the `vectors` vectors of outputs from `first_vector` on.
INLINE void read_pair(
    const int format, const int vectors, const int first_vector, const uint8_t *group,
    const int pair, lanes_u (*words)[VECTORS]) {
#pragma clang loop unroll(full)
    for (int v = 0; v < vectors; v++)
        read_quads(format, group, pair, first_vector + v, &words[0][v], &words[1][v]);
}

/// What the dots of half a group begin with, so that the weights' offset is taken away.
INLINE lanes_i first_dot(const int format, const struct bored_input_group *x, const int half) {
    if (format == BORED_Q4_0) return (lanes_i)(x->minus_all * 8);
    if (format == BORED_MXFP4) return (lanes_i)(x->minus_all * BORED_MXFP4_OFFSET);
    if (format == BORED_Q8_0) return (lanes_i)(x->minus_all * BYTES_OFFSET);
    if (format == BORED_Q6_K)
        return (lanes_i)((half ? x->minus_all - x->minus_first : x->minus_first) * 32);
    return (lanes_i)0;
}

/// Adds to the dots of `rows` rows and `vectors` vectors of outputs the products of half a group,
/// or of a whole one where it has one scale.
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
/// The same for weights below 64: products are summed in 16 bits first, for as many quads as fit.
INLINE void add_short_dots(
    const int format, const int rows, const int vectors, const int first_vector, const int half,
    const uint8_t *group, const struct bored_input_group *x, size_t x_stride,
    lanes_i (*dots)[VECTORS]) {
    const int count = PAIRS / HALF_COUNT(format);
    // Two products of each quad land in one sum: 2 * 127 * 15 * 8, 31 * 4 (MXFP4: 24 * 4) and
    // 63 * 2 are below 2^15.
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

/// Goes on with the chains of `rows` rows and `vectors` vectors of outputs by one group of inputs.
/// The vectors are those of the panel's group from `first_vector` on.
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

// MARK: rows times panels

// Inputs of a stretch: weights of 8 bits have to stay in the first-level cache; those with fewer
// bits are read slowly enough for the second.
enum { BYTES_STRETCH = 512, BITS_STRETCH = 2048 };
enum { MOST_STREAMS = ROW_STREAMS > PASS_STREAMS ? ROW_STREAMS : PASS_STREAMS };

/// How many bytes ahead weights are prefetched for `rows` rows; -1: not at all.
INLINE int bytes_ahead(const int format, const int rows) {
    if (BYTES_AHEAD && rows > 1) return BYTES_AHEAD;
    // Several rows of four bits compute so long that memory would be idle.
    if (DOT_PREFETCH && (format == BORED_Q4_0 || format == BORED_MXFP4) && rows > 2) return 4096;
    // The hardware prefetches lines that are read in order; these formats read out of order.
    return format == BORED_Q5_K || format == BORED_Q6_K ? 0 : -1;
}

/// Goes on with `rows` rows' chains by `blocks` blocks of a panel, and of as many others as there
/// are `streams`; they begin where `resume` is 0. Meanwhile prefetches half as many blocks of what
/// comes after, from `next` on, unless it is null. The first of several passes prefetches its own.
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
                // Into the second-level cache: it is needed much later.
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

/// All rows times one panel, in passes of nearly equal size. Where there are several, a stretch of
/// the panel stays in a cache until all rows are done, and the first two prefetch the next.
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

/// Few rows times whole panels, one in each of the product's streams.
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

// MARK: rounding rows to 8 bits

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
            // The low bits of the shifted number are the nearest whole number.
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
