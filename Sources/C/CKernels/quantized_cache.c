// The 8-bit KV cache: writing it, and attention over it. The integer dot products and the softmax
// come from the SIMD target's table.
#include "formats.h"

static size_t blocks_of(size_t size) { return (size + GROUP - 1) / GROUP; }

/// Offsets of a head's value scales and of a block of its values, from the head's start in a run.
static size_t scales_at(size_t key_size, size_t run_size) {
    return blocks_of(key_size) * BORED_KEY_BLOCK * run_size;
}
static size_t values_at(size_t key_size, size_t run_size, size_t block) {
    return scales_at(key_size, run_size) + (1 + block * BORED_VALUE_BLOCK) * run_size;
}

/// Returns one block of the key panel that holds a position.
static uint8_t *key_block(const struct bored_quantized_place *p, size_t block) {
    size_t index = p->position / BORED_WIDTH * blocks_of(p->key_size) + block;
    return (uint8_t *)(p->head + index * BORED_WIDTH * BORED_KEY_BLOCK);
}
static uint8_t *key_scale(const struct bored_quantized_place *p, size_t block) {
    return key_block(p, block) + 2 * (p->position % BORED_WIDTH);
}
static uint8_t *key_quant(const struct bored_quantized_place *p, size_t i) {
    return key_block(p, i / GROUP) + HALVES + i % GROUP / QUAD * WORDS
        + p->position % BORED_WIDTH * QUAD + i % QUAD;
}
static uint8_t *value_scale(const struct bored_quantized_place *p) {
    return (uint8_t *)(p->head + scales_at(p->key_size, p->run_size) + p->position);
}
static uint8_t *value_quant(const struct bored_quantized_place *p, size_t i) {
    return (uint8_t *)(p->head + values_at(p->key_size, p->run_size, i / GROUP))
        + p->position / QUAD * WORDS + i % GROUP * QUAD + p->position % QUAD;
}

// MARK: writing

/// Stores the Float16 scale for `count` elements, and returns the factor that makes them integers.
static float choose_scale(int level, const float *x, size_t count, uint8_t *target) {
    uint32_t top = 0;
    for (size_t i = 0; i < count; i++) {
        uint32_t magnitude = bored_bits_of_float(x[i]) & 0x7FFFFFFFu;
        top = magnitude > top ? magnitude : top;
    }
    float scale = bored_float_of_bits(top) / 127.0f;
    uint16_t half;
    bored_half_from_float(level, &scale, 1, &half);
    if (half >= 0x7C00u) half = 0x7E00u;
    memcpy(target, &half, sizeof half);
    return half == 0 || half == 0x7E00u ? 0 : 127.0f / bored_float_of_bits(top);
}

static uint8_t quant_of(float x, float factor) {
    return factor ? (uint8_t)(int8_t)((x * factor + BORED_ROUNDING) - BORED_ROUNDING) : 0;
}

void bored_quantized_append(
    int level, const struct bored_quantized_place *p, const float *key, const float *value) {
    for (size_t first = 0; first < p->key_size; first += GROUP) {
        size_t count = p->key_size - first < GROUP ? p->key_size - first : GROUP;
        float factor = choose_scale(level, key + first, count, key_scale(p, first / GROUP));
        for (size_t i = first; i < first + count; i++) *key_quant(p, i) = quant_of(key[i], factor);
    }
    float factor = choose_scale(level, value, p->value_size, value_scale(p));
    for (size_t i = 0; i < p->value_size; i++) *value_quant(p, i) = quant_of(value[i], factor);
}

void bored_quantized_save(const struct bored_quantized_place *p, uint8_t *bytes) {
    for (size_t i = 0; i < p->key_size; i++) {
        if (i % GROUP == 0) bytes = (uint8_t *)memcpy(bytes, key_scale(p, i / GROUP), 2) + 2;
        *bytes++ = *key_quant(p, i);
    }
    memcpy(bytes, value_scale(p), 2);
    for (size_t i = 0; i < p->value_size; i++) bytes[2 + i] = *value_quant(p, i);
}

void bored_quantized_load(const struct bored_quantized_place *p, const uint8_t *bytes) {
    // A peer could send -128 or a negative value scale, for which the SIMD targets would disagree.
    for (size_t i = 0; i < p->key_size; i++, bytes++) {
        if (i % GROUP == 0) memcpy(key_scale(p, i / GROUP), bytes, 2), bytes += 2;
        *key_quant(p, i) = *bytes == 0x80 ? 0x81 : *bytes;
    }
    memcpy(value_scale(p), (uint8_t[]){bytes[0], bytes[1] & 0x7F}, 2);
    for (size_t i = 0; i < p->value_size; i++) *value_quant(p, i) = bytes[2 + i];
}

// MARK: attention

/// The most positions whose values are summed in one call of the kernel.
enum { STRETCH = 1024 };

/// Returns the head in the run that holds `position`, and stores the position's index in that run.
static const uint16_t *head_at(const struct bored_attention *a, size_t position, size_t *index) {
    const struct bored_page *page = a->pages + position / a->page_size;
    *index = page->position + position % a->page_size;
    return page->run + a->head;
}

/// Computes the scores of positions `begin ..< end`, which are multiples of 32.
static void score_keys(
    int level, const struct bored_attention *a, struct bored_input_group *queries, size_t begin,
    size_t end, float *scores, size_t stride) {
    const size_t blocks = blocks_of(a->key_size), rows = a->row_count * a->group_count;
    for (size_t row = 0; row < rows; row++) {
        const float *query = a->query + row / a->group_count * a->query_stride
            + row % a->group_count * a->key_size;
        size_t whole = a->key_size / GROUP * GROUP;
        bored_quantize(level, query, whole, queries + row * blocks);
        if (whole == a->key_size) continue;
        float rest[GROUP] = {0};
        memcpy(rest, query + whole, (a->key_size - whole) * sizeof *rest);
        bored_quantize(level, rest, GROUP, queries + row * blocks + blocks - 1);
    }
    for (size_t from = begin, count, index; from < end; from += count) {
        count = bored_count_together(a, from, end);
        const uint16_t *head = head_at(a, from, &index);
        const struct bored_product product = {
            .format = BORED_Q8_0,
            .panels = (const uint8_t *)(head + index * blocks * BORED_KEY_BLOCK),
            .panel_stride = bored_panel_bytes(BORED_Q8_0, blocks * GROUP),
            .panel_end = count / BORED_WIDTH,
            .output_count = count,
            .input_count = blocks * GROUP,
            .groups = queries,
            .group_stride = blocks,
            .row_count = rows,
            .y = scores + from,
            .y_stride = stride,
            .stream_count = 1,
        };
        bored_multiply(level, &product);
    }
}

/// Multiplies one row's attention weights for positions `from ..< from + count` by their values'
/// scales, and quantizes them. Positions that the row does not see get zeros, whatever they hold.
static void quantize_weights(
    int level, const struct bored_attention *a, size_t row, const float *weights,
    const float *scales, size_t from, size_t count, struct bored_input_group *groups) {
    size_t end, first = bored_visible(a, row / a->group_count, &end);
    first = first < from ? 0 : first - from < count ? first - from : count;
    end = end < from ? 0 : end - from < count ? end - from : count;
    _Alignas(64) float scaled[STRETCH];
    memset(scaled, 0, first * sizeof *scaled);
    for (size_t i = first; i < end; i++) scaled[i] = weights[from + i] * scales[i];
    memset(scaled + end, 0, (count - end) * sizeof *scaled);
    bored_quantize(level, scaled, count, groups);
}

/// Adds the weighted values of positions `begin ..< end` to every row's output.
static void sum_values(
    int level, const struct bored_attention *a, const float *weights, size_t stride, size_t begin,
    size_t end, float *output) {
    const size_t rows = a->row_count * a->group_count, blocks = blocks_of(a->value_size);
    _Alignas(64) float scales[STRETCH];
    struct bored_input_group groups[BORED_VALUE_ROWS][STRETCH / GROUP];
    for (size_t from = begin, count, index; from < end; from += count) {
        count = bored_count_together(a, from, end - from < STRETCH ? end : from + STRETCH);
        const uint16_t *head = head_at(a, from, &index);
        bored_float_from_half(
            level, head + scales_at(a->key_size, a->run_size) + index, count, scales);
        for (size_t row = 0; row < rows; row += BORED_VALUE_ROWS) {
            size_t size = rows - row < BORED_VALUE_ROWS ? rows - row : BORED_VALUE_ROWS;
            for (size_t r = 0; r < size; r++)
                quantize_weights(
                    level, a, row + r, weights + (row + r) * stride, scales, from, count,
                    groups[r]);
            for (size_t block = 0; block < blocks; block++) {
                const struct bored_value_sum sum = {
                    (const uint8_t *)(head + values_at(a->key_size, a->run_size, block)
                                      + index * BORED_VALUE_BLOCK),
                    count / GROUP, groups[0], STRETCH / GROUP, size,
                    output + (row * blocks + block) * GROUP, blocks * GROUP};
                bored_quantized_kernels(level)->sum_values(&sum);
            }
        }
    }
}

void bored_attend_quantized(int level, const struct bored_attention *a) {
    const size_t rows = a->row_count * a->group_count;
    const size_t stride = bored_round_up(a->capacity, BORED_WIDTH);
    const size_t value_stride = bored_round_up(a->value_size, BORED_WIDTH);
    // The same parts as for a Float16 cache. A quantized query is smaller than its floats.
    float *scores = a->scratch, *queries = scores + rows * stride;
    float *output = queries + rows * bored_round_up(a->key_size, BORED_WIDTH);
    float *sums = output + rows * value_stride;
    size_t end, begin = bored_visible(a, 0, &end) / BORED_WIDTH * BORED_WIDTH;
    bored_visible(a, a->row_count - 1, &end);
    end = bored_round_up(end, BORED_WIDTH);
    score_keys(level, a, (struct bored_input_group *)queries, begin, end, scores, stride);
    for (size_t i = 0; i < rows; i++) {
        size_t last, first = bored_visible(a, i / a->group_count, &last);
        sums[i] = bored_kernels(level)->soften(a, i, scores + i * stride, begin, first, last);
    }
    memset(output, 0, rows * value_stride * sizeof *output);
    sum_values(level, a, scores, stride, begin, end, output);
    bored_write_attention(a, output, value_stride, sums);
}
