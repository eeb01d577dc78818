// SIMD matmul with quantized weights: the loops over panels, blocks and rows. Each target defines:
//   ROW_STREAMS, PASS_STREAMS
//                    panels read concurrently for one row, and for 2 to DOT_ROWS rows
//   DOT_PREFETCH     1 if passes prefetch the weights of the next stretch
//   BYTES_AHEAD      weight prefetch distance, in bytes, for a pass of several rows; 0 disables
//   FIRST_PASS_AHEAD optional: the distance for any pass that reads its weights from memory
//   SHARES_FACTORS   optional: 1 if several passes decode a stretch's scales only once
//   PASS_ROWS        optional: the rows in each of several passes, if DOT_ROWS would spill
//   UNPACKS(traits)  optional: whether several rows unpack a format to bytes first
//   INTRINSIC(name)  optional: the x86 intrinsic of that name, with which a single row of PTQ1_0
//                    uses lanes_ternary.h
//   SINGLE_ROW_KERNELS
//                    optional: the function table of another target, which multiplies single rows
#include "lanes_decoding.h"
#ifdef ZIP_LOW
#include "lanes_codebooks.h"
#endif
#include "lanes_tile.h"

#ifndef SHARES_FACTORS
#define SHARES_FACTORS 0
#endif
#ifndef PASS_ROWS
#define PASS_ROWS DOT_ROWS
#endif

// MARK: prefetching

/// Prefetch distance for the interleaved formats, in bytes. Their decoders read a block out of
/// order, which defeats the hardware prefetcher, so the distance exceeds the largest block.
enum { INTERLEAVED_AHEAD = 4608 };

/// Returns the bytes of a panel's block per group, rounded up to whole cache lines.
INLINE int share_bytes(const int format) {
    const struct bored_format *shape = &bored_formats[format];
    return (shape->block_bytes * BORED_WIDTH / (shape->block_inputs / GROUP) + 63) / 64 * 64;
}

/// Prefetches group `g`'s share of a block's bytes.
INLINE void prefetch_share(const int format, const uint8_t *block, int g) {
    UNROLLED for (int line = 0; line < share_bytes(format); line += 64)
        __builtin_prefetch(block + g * share_bytes(format) + line);
}

/// Returns the weight prefetch distance in bytes for a pass of `rows` rows, or -1 for none.
INLINE int bytes_ahead(const int format, const int rows, int is_first) {
    if (!(bored_formats[format].traits & BORED_REGROUPED)) return INTERLEAVED_AHEAD;
#ifdef FIRST_PASS_AHEAD
    if (is_first) return FIRST_PASS_AHEAD;
#endif
    if (BYTES_AHEAD && rows > 1) return BYTES_AHEAD;
    // Two-bit weights take so long to compute that memory would sit idle.
    if (format == BORED_PQ2_0) return 4096;
    // So do 4-bit weights with several rows.
    if (DOT_PREFETCH && (format == BORED_Q4_0 || format == BORED_MXFP4) && rows > 2) return 4096;
    // The hardware prefetcher needs sequential reads, and these two formats read out of order.
    return format == BORED_Q5_K ? K_HEADER : format == BORED_Q6_K ? Q6_K_HEADER : -1;
}

#include "lanes_unpacked.h"

// MARK: one pass

enum { MOST_STREAMS = ROW_STREAMS > PASS_STREAMS ? ROW_STREAMS : PASS_STREAMS };
enum { MOST_FACTORS = 2 * MOST_GROUPS_PER_BLOCK * BORED_WIDTH };

/// The operands of one pass: a few rows by consecutive blocks of a panel.
struct pass {
    const uint8_t *block;
    size_t block_count;
    const struct bored_input_group *x;
    float *y;
    size_t width;
    /// Whether to add to `y` instead of starting from zero.
    int resume;
    /// Whether no earlier pass has brought these weights into the cache.
    int is_first;
    /// Where to prefetch half as many blocks for later passes, or null.
    const uint8_t *next;
    /// Where the first of several passes leaves its decoded scales and minimums, or null.
    float *factors;
};

#ifdef INTRINSIC
#include "lanes_ternary.h"
#endif

/// Returns how many groups a pass unrolls. In Q2_K and Q3_K, that makes the shifts constant, and a
/// variable shift takes two instructions on x86. In PTQ1_0, each group has a layout of its own.
INLINE int unrolled_groups(const int format) {
    if (format == BORED_PTQ1_0) return 4;
    if (LANES < 8) return 1;
    return format == BORED_Q2_K ? 4 : format == BORED_Q3_K ? 8 : 1;
}

/// Runs a pass of `rows` rows over one panel in each of `streams` streams, decoding the weights in
/// registers.
INLINE void rows_by_blocks(
    const int format, const int rows, const int streams, const struct bored_product *p,
    const struct pass *pass) {
#ifdef INTRINSIC
    if (format == BORED_PTQ1_0 && rows == 1) {
        row_by_ternary_blocks(pass);
        return;
    }
#endif
    const struct bored_format *shape = &bored_formats[format];
    const int ahead = bytes_ahead(format, rows, pass->is_first);
    const int per_block = shape->block_inputs / GROUP;
    const int per_group = parts_of_group(shape->traits) * BORED_WIDTH;
    const size_t distance = p->stream_distance * p->panel_stride, x_stride = p->group_stride;
    const size_t y_distance = p->stream_distance * BORED_WIDTH;
    const int prefetches = ahead >= 0 && (!BYTES_AHEAD || rows == 1 || pass->is_first);
    const int unrolled = unrolled_groups(format);
    const uint8_t *block = pass->block, *next = pass->next;
    const struct bored_input_group *x = pass->x;
    const int size = per_block * per_group * (shape->traits & BORED_MINIMUMS ? 2 : 1);
    _Alignas(64) float own_factors[MOST_STREAMS * 2 * MOST_FACTORS];
    // Only the factors of large blocks take long to decode.
    float *shared =
        SHARES_FACTORS && per_block == 8 && rows > 1 && streams == 1 ? pass->factors : NULL;
    lanes_f sums[MOST_STREAMS][DOT_ROWS][VECTORS];
    UNROLLED for (int s = 0; s < streams; s++)
        UNROLLED for (int r = 0; r < rows; r++)
            load_sums(
                sums[s][r], pass->y + s * y_distance + r * p->y_stride, pass->width, pass->resume);
    for (size_t left = pass->block_count; left; left--, block += shape->block_bytes * BORED_WIDTH) {
        float *scales = shared ? shared : own_factors, *minimums = scales + per_block * per_group;
        if (!shared || pass->is_first)
            UNROLLED for (int s = 0; s < streams; s++)
                read_block_factors(
                    format, block + s * distance, scales + s * size, minimums + s * size);
        if (shared) shared += size;
        for (int first = 0; first < per_block; first += unrolled)
            UNROLLED for (int i = 0; i < unrolled; i++, x++) {
                const int g = first + i;
                // Otherwise the compiler keeps the words that groups share, and spills them.
                if (unrolled > 1) __asm__("" : "+r"(block));
                if (DOT_PREFETCH && rows > 1 && next) {
                    // Prefetch into L2, because these weights are needed much later.
                    UNROLLED for (int line = 0; line < share_bytes(format) / 2; line += 64)
                        __builtin_prefetch(next + line, 0, 2);
                    next += shape->block_bytes * BORED_WIDTH / per_block / 2;
                }
                UNROLLED for (int s = 0; s < streams; s++) {
                    const uint8_t *own = block + s * distance;
                    if (prefetches) prefetch_share(format, own + ahead, g);
                    const int at = s * size + g * per_group;
                    const struct tile_weights w = {own, g, scales + at, minimums + at, NULL};
                    group_tiles(kind_of(format), rows, w, x, x_stride, sums[s]);
                }
            }
    }
    UNROLLED for (int s = 0; s < streams; s++)
        UNROLLED for (int r = 0; r < rows; r++)
            store_sums(sums[s][r], pass->y + s * y_distance + r * p->y_stride, pass->width);
}

// MARK: each format's functions

// Each row count is a function of its own, because compile time grows faster than function size.
// Interleaved formats have a pass only for a single row, and unpack their weights for more.

typedef void pass_function(const struct bored_product *p, const struct pass *pass);

struct format_functions {
    /// Passes over one panel and over several streams, by row count minus one, or null.
    pass_function *single[DOT_ROWS], *streamed[DOT_ROWS];
    unpack_function *unpack;
    stretch_function *multiply_unpacked;
};

#define STREAMS_FOR(rows) ((rows) == 1 ? ROW_STREAMS : PASS_STREAMS)
#ifndef UNPACKS
#define UNPACKS(traits) (UNPACKS_ALL || !((traits) & BORED_REGROUPED))
#endif
#ifdef SINGLE_ROW_KERNELS
#define HAS_SINGLE(traits, rows) (!UNPACKS(traits))
#else
#define HAS_SINGLE(traits, rows) (!UNPACKS(traits) || (rows) == 1)
#endif
#define HAS_STREAMED(traits, rows) ((traits) & BORED_REGROUPED && STREAMS_FOR(rows) > 1)
#define EACH_ROW_COUNT(X, ...)                                                  \
    X(1, __VA_ARGS__) X(2, __VA_ARGS__) X(3, __VA_ARGS__) X(4, __VA_ARGS__) \
    X(5, __VA_ARGS__) X(6, __VA_ARGS__)

#define PASS_FUNCTIONS(rows, name)                                                       \
    OPTIONAL void name##_single_##rows(const struct bored_product *p, const struct pass *pass) {   \
        rows_by_blocks(BORED_##name, rows, 1, p, pass);                                  \
    }                                                                                    \
    OPTIONAL void name##_streamed_##rows(const struct bored_product *p, const struct pass *pass) { \
        rows_by_blocks(BORED_##name, rows, STREAMS_FOR(rows), p, pass);                  \
    }
#define DEFINE_FUNCTIONS(name, ...)                                                     \
    EACH_ROW_COUNT(PASS_FUNCTIONS, name)                                                \
    OPTIONAL void name##_unpack(                                                        \
        const uint8_t *restrict block, size_t count, struct unpacked *restrict to) {    \
        unpack(BORED_##name, block, count, to);                                         \
    }
BORED_QUANTIZED_FORMATS(DEFINE_FUNCTIONS)

#define SINGLE(rows, name, traits) HAS_SINGLE(traits, rows) ? name##_single_##rows : NULL,
#define STREAMED(rows, name, traits) HAS_STREAMED(traits, rows) ? name##_streamed_##rows : NULL,
#define LIST_FUNCTIONS(name, inputs, bytes, scale_at, zero_point, largest, traits)     \
    [BORED_##name] = {                                                                 \
        {EACH_ROW_COUNT(SINGLE, name, traits)}, {EACH_ROW_COUNT(STREAMED, name, traits)}, \
        UNPACKS(traits) ? name##_unpack : NULL,                                        \
        UNPACKS(traits) ? STRETCH_FUNCTION(traits, zero_point, largest) : NULL},
static const struct format_functions format_functions[BORED_FORMAT_COUNT] = {
    BORED_QUANTIZED_FORMATS(LIST_FUNCTIONS)};

// MARK: matmul over panels

// Inputs per stretch (cache block). 8-bit weights must stay in L1. Narrower weights are consumed
// slowly enough to be read from L2.
enum { BYTES_STRETCH = 512, BITS_STRETCH = 2048 };

/// Multiplies all rows by one panel, in passes of nearly equal size. With several passes, each
/// stretch of the panel stays in cache until all rows are done, and the first two passes prefetch
/// the next stretch.
static void rows_by_packed_panel(
    const struct bored_product *p, const uint8_t *panel, float *y, size_t width) {
    const struct bored_format *shape = &bored_formats[p->format];
    const size_t most = p->row_count > DOT_ROWS ? PASS_ROWS : DOT_ROWS;
    const size_t passes = (p->row_count + most - 1) / most;
    _Alignas(64) float factors[SHARES_FACTORS ? BITS_STRETCH / GROUP * 4 * BORED_WIDTH : 1];
    const size_t blocks = p->input_count / shape->block_inputs;
    const size_t inputs = p->format == BORED_Q8_0 ? BYTES_STRETCH : BITS_STRETCH;
    const size_t stretch = passes > 1 ? inputs / shape->block_inputs : blocks;
    for (size_t start = 0; start < blocks; start += stretch) {
        size_t count = blocks - start < stretch ? blocks - start : stretch;
        size_t byte_count = count * shape->block_bytes * BORED_WIDTH;
        const uint8_t *from = panel + start * shape->block_bytes * BORED_WIDTH;
        const struct bored_input_group *x = p->groups + start * (shape->block_inputs / GROUP);
        for (size_t i = 0, row = 0; i < passes; i++) {
            size_t size = rows_in_pass(p->row_count, passes, i);
            const struct pass pass = {
                from, count, x + row * p->group_stride, y + row * p->y_stride, width, start > 0,
                i == 0, passes > 1 && i < 2 ? from + byte_count + i * (byte_count / 2) : NULL,
                passes > 1 ? factors : NULL};
            format_functions[p->format].single[size - 1](p, &pass);
            row += size;
        }
    }
}

static void multiply_quantized(const struct bored_product *p) {
    if (p->row_count == 0) return;
#ifdef SINGLE_ROW_KERNELS
    if (p->row_count == 1) {
        SINGLE_ROW_KERNELS.multiply_quantized(p);
        return;
    }
#endif
    const struct format_functions *functions = &format_functions[p->format];
    const size_t blocks = p->input_count / bored_formats[p->format].block_inputs;
    pass_function *streamed =
        p->row_count <= DOT_ROWS && p->stream_count == STREAMS_FOR(p->row_count)
        ? functions->streamed[p->row_count - 1]
        : NULL;
    for (size_t s = 0; s < (streamed || p->stream_count < 2 ? 1 : p->stream_count); s++)
        for (size_t panel = p->panel_begin; panel < p->panel_end; panel++) {
            size_t i = panel + s * p->stream_distance, left = p->output_count - i * BORED_WIDTH;
            size_t width = left < BORED_WIDTH ? left : BORED_WIDTH;
            const uint8_t *from = p->panels + i * p->panel_stride;
            float *y = p->y + i * BORED_WIDTH;
            if (streamed)
                streamed(
                    p, &(struct pass){from, blocks, p->groups, y, BORED_WIDTH, 0, 1, NULL, NULL});
            else if (functions->unpack && p->row_count > 1)
                rows_by_unpacked_panel(
                    functions->unpack, functions->multiply_unpacked, p, from, y, width);
            else
                rows_by_packed_panel(p, from, y, width);
        }
}

// MARK: activation quantization

OPTIONAL void quantize(const float *x, size_t count, struct bored_input_group *groups) {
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
