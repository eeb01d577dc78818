// SIMD attention. Included by lanes.h.

/// Unnormalized softmax: scales and soft-caps the scores `begin ..< end`, then replaces each with
/// exp(score - max). Returns the denominator, including the attention sink if there is one. `begin`
/// is a multiple of 16. Scores before `visible` are masked to 0. `index` is the scores' row *
/// group_count + head.
INLINE float soften_by(
    const int has_cap, const struct bored_attention *a, size_t index, float *scores, size_t begin,
    size_t visible, size_t end) {
    const float *sink = a->sinks ? a->sinks + index % a->group_count : NULL;
    for (size_t i = end; i % LANES; i++) scores[i] = 0;
    for (size_t i = begin; i < end; i += LANES) {
        lanes_f scaled = LOAD(scores + i) * SPLAT(a->scale);
        STORE(scores + i, has_cap ? soft_cap(scaled, a->cap) : scaled);
    }
    if (a->biases) bored_add_biases(a, index, scores, visible, end);
    // Mask with -infinity, which exp turns into 0.
    for (size_t i = begin; i < visible; i++) scores[i] = -__builtin_inff();
    for (size_t i = end; i % BORED_LANES; i++) scores[i] = -__builtin_inff();
    lanes_f top = SPLAT(-__builtin_inff());
    for (size_t i = begin; i < end; i += LANES) {
        lanes_f score = LOAD(scores + i);
        top = SELECT(score > top, score, top);
    }
    float highest = -__builtin_inff();
    for (int lane = 0; lane < LANES; lane++)
        if (top[lane] > highest) highest = top[lane];
    lanes_f parts[PARTS] = {0};
    for (size_t i = begin; i < end; i += BORED_LANES)
        for (int part = 0; part < PARTS; part++) {
            lanes_f e = exponential(LOAD(scores + i + part * LANES) - SPLAT(highest));
            STORE(scores + i + part * LANES, e);
            parts[part] = parts[part] + e;
        }
    float sums[BORED_LANES];
    store_parts(parts, sums);
    float sum = bored_sum_lanes(sums);
    return sink ? sum + exponential(SPLAT(*sink - highest))[0] : sum;
}

FUNCTION float soften(
    const struct bored_attention *a, size_t index, float *scores, size_t begin, size_t visible,
    size_t end) {
    return a->cap ? soften_by(1, a, index, scores, begin, visible, end)
                  : soften_by(0, a, index, scores, begin, visible, end);
}

/// Multiplies attention weights by the values of positions `from ..< to`, one contiguous range at a
/// time. Accumulates into `y` if `resume` is set, and starts from zero otherwise.
FUNCTION void rows_by_values(
    const struct bored_attention *a, size_t rows, size_t first, size_t from, size_t to,
    const float *weights, size_t stride, float *y, size_t y_stride, int resume) {
    for (size_t count; from < to; from += count, resume = 1) {
        count = bored_count_together(a, from, to);
        all_rows_by_panel(
            rows, bored_values(a, first, from), count, weights + from, stride, y, y_stride,
            resume);
    }
}

/// Computes the scores of all rows, their softmax, and the weighted sum of the values.
FUNCTION void attend(const struct bored_attention *a) {
    size_t rows = a->row_count * a->group_count, shortest, longest;
    size_t key_stride = bored_round_up(a->key_size, BORED_WIDTH);
    size_t value_stride = bored_round_up(a->value_size, BORED_WIDTH);
    size_t stride = bored_round_up(a->capacity, BORED_WIDTH);
    float *scores = a->scratch, *query = scores + rows * stride;
    float *output = query + rows * key_stride, *sums = output + rows * value_stride;
    for (size_t row = 0; row < a->row_count; row++)
        for (size_t g = 0; g < a->group_count; g++)
            memcpy(
                query + (row * a->group_count + g) * key_stride,
                a->query + row * a->query_stride + g * a->key_size,
                a->key_size * sizeof(float));
    // Keys are read in whole blocks, starting with the block of the first row's first position.
    size_t visible = bored_visible(a, 0, &shortest);
    size_t begin = visible / BORED_WIDTH * BORED_WIDTH;
    bored_visible(a, a->row_count - 1, &longest);
    for (size_t position = begin; position < longest; position += BORED_WIDTH)
        all_rows_by_panel(
            rows, bored_keys(a, position), a->key_size, query, key_stride,
            scores + position, stride, 0);
    for (size_t i = 0; i < rows; i++) {
        size_t end, own = bored_visible(a, i / a->group_count, &end);
        sums[i] = soften(a, i, scores + i * stride, begin, own, end);
    }
    for (size_t first = 0; first < a->value_size; first += BORED_WIDTH) {
        // Accumulate the positions shared by all rows, then each later row's additional positions.
        rows_by_values(
            a, rows, first, visible, shortest, scores, stride, output + first, value_stride, 0);
        for (size_t row = 1; row < a->row_count && longest > shortest; row++) {
            size_t index = row * a->group_count;
            rows_by_values(
                a, a->group_count, first, shortest, shortest + row, scores + index * stride,
                stride, output + index * value_stride + first, value_stride, 1);
        }
    }
    bored_write_attention(a, output, value_stride, sums);
}
