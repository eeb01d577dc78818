#pragma once
// Shared by attention over a Float16 cache (attention.c) and an 8-bit one (quantized_cache.c).
#include "kernels.h"

/// A query's scratch memory holds the query, its weighted sums and its softmax denominator and
/// its scores. These functions find them for query i.
static inline float *bored_query(const struct bored_attention *a, size_t i) {
    return a->scratch + i * a->scratch_stride;
}
static inline float *bored_sums(const struct bored_attention *a, size_t i) {
    return bored_query(a, i) + bored_round_up(a->key_size, BORED_WIDTH);
}
static inline float *bored_denominator(const struct bored_attention *a, size_t i) {
    return bored_sums(a, i) + bored_round_up(a->value_size, BORED_WIDTH);
}
static inline float *bored_scores(const struct bored_attention *a, size_t i) {
    return bored_denominator(a, i) + BORED_LANES;
}

/// Returns the positions that query i attends to.
static inline struct bored_range bored_visible(const struct bored_attention *a, size_t i) {
    const size_t end = a->length + (a->sees_all ? 0 : i / a->group_count);
    return (struct bored_range){a->window && end > a->window ? end - a->window : 0, end};
}

/// Returns the head in the run that holds `position`, and stores the position's index in that run.
static inline const uint16_t *bored_head_at(
    const struct bored_attention *a, size_t position, size_t *index) {
    const struct bored_page *page = a->pages + position / a->page_size;
    *index = page->position + position % a->page_size;
    return page->run + a->head;
}

/// Returns how many leading positions of `from ..< to` are contiguous: the rest of the first page,
/// plus any pages that directly follow it in the same run.
static inline size_t bored_count_together(
    const struct bored_attention *a, size_t from, size_t to) {
    const struct bored_page *page = a->pages + from / a->page_size;
    size_t count = a->page_size - from % a->page_size;
    for (; count < to - from; count += a->page_size, page++)
        if (page[1].run != page[0].run || page[1].position != page[0].position + a->page_size)
            return count;
    return to - from;
}

/// The 8-bit cache's part of each step. Positions are multiples of 32.
void bored_quantized_query(int level, const float *query, size_t size, float *target);
void bored_quantized_scores(int level, const struct bored_attention *a, size_t from, size_t to);
void bored_quantized_weights(
    int level, const struct bored_attention *a, size_t i, size_t from, size_t to);
void bored_quantized_sums(
    int level, const struct bored_attention *a, struct bored_range queries,
    struct bored_range panels, size_t from, size_t to);
