// The steps of attention. Their matmuls and their softmax come from the SIMD target's table.
#include "attention.h"

size_t bored_attention_stride(size_t key_size, size_t value_size, size_t position_count) {
    // Three cache lines hold a whole number of quantized groups. An odd number of those keeps the
    // queries in different cache sets.
    enum { UNIT = 48 };
    const size_t count = bored_round_up(key_size, BORED_WIDTH)
        + bored_round_up(value_size, BORED_WIDTH) + BORED_LANES
        + bored_round_up(position_count, BORED_WIDTH);
    return (bored_round_up(count, UNIT) / UNIT | 1) * UNIT;
}

size_t bored_take_slot(uint64_t *taken, size_t count) {
    size_t slot = 0;
    while (__atomic_fetch_or(taken, 1ull << slot, __ATOMIC_ACQUIRE) & 1ull << slot)
        slot = (slot + 1) % count;
    return slot;
}

void bored_return_slot(uint64_t *taken, size_t slot) {
    __atomic_fetch_and(taken, ~(1ull << slot), __ATOMIC_RELEASE);
}

void bored_attention_begin(int level, const struct bored_attention *a) {
    for (size_t row = 0, i = 0; row < a->row_count; row++)
        for (size_t g = 0; g < a->group_count; g++, i++) {
            const float *query = a->query + row * a->query_stride + g * a->key_size;
            if (a->is_quantized)
                bored_quantized_query(level, query, a->key_size, bored_query(a, i));
            else
                memcpy(bored_query(a, i), query, a->key_size * sizeof(float));
            memset(bored_sums(a, i), 0, bored_round_up(a->value_size, BORED_WIDTH) * sizeof(float));
        }
}

struct bored_range bored_attention_blocks(const struct bored_attention *a) {
    const size_t end = bored_visible(a, a->row_count * a->group_count - 1).end;
    return (struct bored_range){
        bored_visible(a, 0).begin / BORED_WIDTH, bored_round_up(end, BORED_WIDTH) / BORED_WIDTH};
}

void bored_attention_score(int level, const struct bored_attention *a, struct bored_range blocks) {
    const size_t begin = blocks.begin * BORED_WIDTH, end = blocks.end * BORED_WIDTH;
    if (a->is_quantized) {
        bored_quantized_scores(level, a, begin, end);
        return;
    }
    const struct bored_kernels *kernels = bored_kernels(level);
    for (size_t position = begin, index; position < end; position += BORED_WIDTH) {
        const uint16_t *head = bored_head_at(a, position, &index);
        kernels->rows_by_panel(
            a->row_count * a->group_count, head + index * a->key_size, a->key_size,
            bored_query(a, 0), a->scratch_stride, bored_scores(a, 0) + position, a->scratch_stride,
            0);
    }
}

void bored_attention_soften(
    int level, const struct bored_attention *a, struct bored_range queries) {
    const struct bored_range blocks = bored_attention_blocks(a);
    const size_t begin = blocks.begin * BORED_WIDTH;
    for (size_t i = queries.begin; i < queries.end; i++) {
        const struct bored_range own = bored_visible(a, i);
        *bored_denominator(a, i) =
            bored_kernels(level)->soften(a, i, bored_scores(a, i), begin, own.begin, own.end);
        if (a->is_quantized) bored_quantized_weights(level, a, i, begin, blocks.end * BORED_WIDTH);
    }
}

/// Adds one panel of the weighted values of positions `from ..< to` to some queries' sums.
static void add_values(
    int level, const struct bored_attention *a, struct bored_range queries, size_t panel,
    size_t from, size_t to) {
    const size_t first = panel * BORED_WIDTH;
    for (size_t count, index; from < to; from += count) {
        count = bored_count_together(a, from, to);
        const uint16_t *head = bored_head_at(a, from, &index);
        bored_kernels(level)->rows_by_panel(
            queries.end - queries.begin,
            head + (a->key_size + first) * a->run_size + index * BORED_WIDTH, count,
            bored_scores(a, queries.begin) + from, a->scratch_stride,
            bored_sums(a, queries.begin) + first, a->scratch_stride, 1);
    }
}

void bored_attention_sum(
    int level, const struct bored_attention *a, struct bored_range queries,
    struct bored_range panels, size_t first_block) {
    const size_t skipped = first_block * BORED_WIDTH;
    if (a->is_quantized) {
        const size_t end = bored_attention_blocks(a).end * BORED_WIDTH;
        bored_quantized_sums(level, a, queries, panels, skipped, end);
        return;
    }
    // The positions that all rows share come first, then each later row's additional ones.
    const struct bored_range common = bored_visible(a, queries.begin);
    const size_t from = common.begin > skipped ? common.begin : skipped;
    for (size_t panel = panels.begin; panel < panels.end; panel++) {
        add_values(level, a, queries, panel, from, common.end);
        for (size_t i = bored_round_up(queries.begin + 1, a->group_count);
             i < queries.end && !a->sees_all; i += a->group_count) {
            const size_t end = i + a->group_count < queries.end ? i + a->group_count : queries.end;
            add_values(
                level, a, (struct bored_range){i, end}, panel, common.end, bored_visible(a, i).end);
        }
    }
}

void bored_attention_end(
    const struct bored_attention *a, struct bored_range queries, struct bored_range panels) {
    const size_t last = panels.end * BORED_WIDTH, end = last < a->value_size ? last : a->value_size;
    for (size_t i = queries.begin; i < queries.end; i++) {
        const float *sums = bored_sums(a, i), denominator = *bored_denominator(a, i);
        float *target =
            a->output + i / a->group_count * a->output_stride + i % a->group_count * a->value_size;
        for (size_t d = panels.begin * BORED_WIDTH; d < end; d++) target[d] = sums[d] / denominator;
    }
}
