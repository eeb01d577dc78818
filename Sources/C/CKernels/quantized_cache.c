// The 8-bit KV cache: writing it, and attention over it. The integer dot products come from
// the SIMD target's table.
#include "attention.h"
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

/// The distance between two queries' quantized groups.
static size_t group_stride(const struct bored_attention *a) {
    return a->scratch_stride * sizeof(float) / sizeof(struct bored_input_group);
}

// A quantized query is smaller than its floats.
void bored_quantized_query(int level, const float *query, size_t size, float *target) {
    struct bored_input_group *groups = (struct bored_input_group *)target;
    const size_t whole = size / GROUP * GROUP;
    bored_quantize(level, query, whole, groups);
    if (whole == size) return;
    float rest[GROUP] = {0};
    memcpy(rest, query + whole, (size - whole) * sizeof *rest);
    bored_quantize(level, rest, GROUP, groups + whole / GROUP);
}

void bored_quantized_scores(int level, const struct bored_attention *a, size_t from, size_t to) {
    const size_t blocks = blocks_of(a->key_size);
    for (size_t count, index; from < to; from += count) {
        count = bored_count_together(a, from, to);
        const uint16_t *head = bored_head_at(a, from, &index);
        const struct bored_product product = {
            .format = BORED_Q8_0,
            .panels = (const uint8_t *)(head + index * blocks * BORED_KEY_BLOCK),
            .panel_stride = bored_panel_bytes(BORED_Q8_0, blocks * GROUP),
            .panel_end = count / BORED_WIDTH,
            .output_count = count,
            .input_count = blocks * GROUP,
            .groups = (const struct bored_input_group *)bored_query(a, 0),
            .group_stride = group_stride(a),
            .row_count = a->row_count * a->group_count,
            .y = bored_scores(a, 0) + from,
            .y_stride = a->scratch_stride,
            .stream_count = 1,
        };
        bored_multiply(level, &product);
    }
}

/// Multiplies a query's attention weights by their values' scales, and quantizes them in place.
/// Positions that the query does not see get zeros, whatever they hold.
void bored_quantized_weights(
    int level, const struct bored_attention *a, size_t i, size_t from, size_t to) {
    const struct bored_range own = bored_visible(a, i);
    float *weights = bored_scores(a, i);
    _Alignas(64) float scaled[STRETCH];
    for (size_t count, index; from < to; from += count) {
        count = bored_count_together(a, from, to - from < STRETCH ? to : from + STRETCH);
        const uint16_t *head = bored_head_at(a, from, &index);
        bored_float_from_half(
            level, head + scales_at(a->key_size, a->run_size) + index, count, scaled);
        size_t first = own.begin < from ? 0 : own.begin - from < count ? own.begin - from : count;
        size_t end = own.end < from ? 0 : own.end - from < count ? own.end - from : count;
        memset(scaled, 0, first * sizeof *scaled);
        for (size_t j = first; j < end; j++) scaled[j] = weights[from + j] * scaled[j];
        memset(scaled + end, 0, (count - end) * sizeof *scaled);
        // Groups are smaller than their floats, so they overwrite only what has been read.
        bored_quantize(level, scaled, count, (struct bored_input_group *)weights + from / GROUP);
    }
}

void bored_quantized_sums(
    int level, const struct bored_attention *a, struct bored_range queries,
    struct bored_range panels, size_t from, size_t to) {
    for (size_t count, index; from < to; from += count) {
        count = bored_count_together(a, from, to - from < STRETCH ? to : from + STRETCH);
        const uint16_t *head = bored_head_at(a, from, &index);
        for (size_t i = queries.begin; i < queries.end; i += BORED_VALUE_ROWS)
            for (size_t panel = panels.begin; panel < panels.end; panel++) {
                const struct bored_value_sum sum = {
                    (const uint8_t *)(head + values_at(a->key_size, a->run_size, panel)
                                      + index * BORED_VALUE_BLOCK),
                    count / GROUP,
                    (const struct bored_input_group *)bored_scores(a, i) + from / GROUP,
                    group_stride(a),
                    queries.end - i < BORED_VALUE_ROWS ? queries.end - i : BORED_VALUE_ROWS,
                    bored_sums(a, i) + panel * GROUP,
                    a->scratch_stride};
                bored_quantized_kernels(level)->sum_values(&sum);
            }
    }
}
