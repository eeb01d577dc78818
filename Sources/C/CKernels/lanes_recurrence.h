// SIMD kernels for recurrent layers. Included by lanes.h.

/// Applies one position's delta rule update to `vectors` * LANES adjacent columns of a head's
/// state. `past_caches` selects non-temporal stores, which avoid reading the destination cache
/// lines.
INLINE void delta_columns(
    const int vectors, const int past_caches, const struct bored_delta *d, size_t row,
    size_t column, const float *before) {
    const float *key = d->keys + row * d->stride, *query = d->queries + row * d->stride;
    const float *value = d->values + row * d->stride + column;
    lanes_f decay = SPLAT(d->decays[row * d->rate_stride]);
    lanes_f rate = SPLAT(d->rates[row * d->rate_stride]);
    lanes_f sums[VECTORS] = {0}, results[VECTORS] = {0};
    for (size_t i = 0; i < d->size; i++)
#pragma clang loop unroll(full)
        for (int v = 0; v < vectors; v++)
            sums[v] = FMA(
                LOAD(before + i * d->size + column + v * LANES) * decay, SPLAT(key[i]), sums[v]);
#pragma clang loop unroll(full)
    for (int v = 0; v < vectors; v++) sums[v] = (LOAD(value + v * LANES) - sums[v]) * rate;
    for (size_t i = 0; i < d->size; i++)
#pragma clang loop unroll(full)
        for (int v = 0; v < vectors; v++) {
            size_t place = i * d->size + column + v * LANES;
            lanes_f state = FMA(SPLAT(key[i]), sums[v], LOAD(before + place) * decay);
            if (past_caches)
                __builtin_nontemporal_store(state, (lanes_f *)(d->after + place));
            else
                STORE(d->after + place, state);
            results[v] = FMA(state, SPLAT(query[i]), results[v]);
        }
    float *output = d->output + row * d->output_stride + column;
#pragma clang loop unroll(full)
    for (int v = 0; v < vectors; v++) STORE(output + v * LANES, results[v]);
}

INLINE void delta_row(
    const int past_caches, const struct bored_delta *d, size_t row, const float *before) {
    size_t column = 0;
    for (; column + BORED_WIDTH <= d->size; column += BORED_WIDTH)
        delta_columns(VECTORS, past_caches, d, row, column, before);
    // The size is a multiple of 16, so the remainder is 0 or 16 columns.
    if (column < d->size) delta_columns(PARTS, past_caches, d, row, column, before);
}

FUNCTION void delta(const struct bored_delta *d) {
#if PAST_CACHES
    // Bypass the cache when decoding one token: the state is not read again until the next step,
    // after the weights of all layers have passed through the cache.
    if (d->row_count == 1 && (uintptr_t)d->after % sizeof(lanes_f) == 0) {
        delta_row(1, d, 0, d->before);
        _mm_sfence();
        return;
    }
#endif
    for (size_t row = 0; row < d->row_count; row++)
        delta_row(0, d, row, row ? d->after : d->before);
}

FUNCTION void convolve(const struct bored_convolution *c) {
    for (size_t i = c->begin; i < c->end; i += BORED_LANES)
        for (size_t row = c->row_count; row-- > 0;) {
            lanes_f sums[PARTS] = {0};
            for (size_t tap = 0; tap < c->tap_count; tap++) {
                const float *x = bored_convolved(c, row, tap);
                for (int part = 0; part < PARTS; part++)
                    sums[part] = FMA(
                        LOAD(x + i + part * LANES),
                        LOAD(c->weights + tap * c->width + i + part * LANES), sums[part]);
            }
            for (int part = 0; part < PARTS; part++)
                STORE(c->x + row * c->stride + i + part * LANES, sums[part]);
        }
}
