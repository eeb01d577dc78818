// SIMD kernels for recurrent layers. Included by lanes.h.

/// Applies one position's delta rule update to `vectors` * LANES adjacent columns of a head's
/// state. `past_caches` selects non-temporal stores, which avoid reading the destination cache
/// lines.
INLINE void delta_columns(
    const int vectors, const int past_caches, const struct bored_delta *d, size_t row,
    size_t column, const float *before) {
    const float *key = d->keys + row * d->stride, *query = d->queries + row * d->stride;
    const float *value = d->values + row * d->stride + column;
    const float *decays = d->decays + row * d->rate_stride;
    const size_t step = d->decay_step;
    lanes_f rate = SPLAT(d->rates[row * d->rate_stride]);
    lanes_f sums[VECTORS] = {0}, results[VECTORS] = {0};
    for (size_t i = 0; i < d->size; i++)
#pragma clang loop unroll(full)
        for (int v = 0; v < vectors; v++)
            sums[v] = FMA(
                LOAD(before + i * d->size + column + v * LANES) * decays[i * step], SPLAT(key[i]),
                sums[v]);
#pragma clang loop unroll(full)
    for (int v = 0; v < vectors; v++) sums[v] = (LOAD(value + v * LANES) - sums[v]) * rate;
    for (size_t i = 0; i < d->size; i++) {
        const lanes_f decay = SPLAT(decays[i * step]);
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

/// The columns of a Mamba-2 state that are updated together: enough chains to hide their latency.
enum { SCAN_VECTORS = LANES == 4 ? 8 : 4 };

/// Applies one position to `vectors` * LANES adjacent columns of a Mamba-2 head's state.
INLINE void scan_columns(
    const int vectors, const int past_caches, const struct bored_scan *s, size_t row,
    size_t column, const float *before) {
    const float *writes = s->writes + row * s->stride, *reads = s->reads + row * s->stride;
    const float *input = s->inputs + row * s->stride + column;
    const lanes_f decay = SPLAT(s->decays[row * s->rate_stride]);
    const size_t size = s->size, state_size = s->state_size;
    float *after = s->after;
    lanes_f changes[SCAN_VECTORS], results[SCAN_VECTORS] = {0};
    UNROLLED for (int v = 0; v < vectors; v++)
        changes[v] = LOAD(input + v * LANES) * s->steps[row * s->rate_stride];
    for (size_t i = 0; i < state_size; i++) {
        const lanes_f write = SPLAT(writes[i]), read = SPLAT(reads[i]);
        UNROLLED for (int v = 0; v < vectors; v++) {
            size_t place = i * size + column + v * LANES;
            lanes_f state = FMA(write, changes[v], LOAD(before + place) * decay);
            if (past_caches)
                __builtin_nontemporal_store(state, (lanes_f *)(after + place));
            else
                STORE(after + place, state);
            results[v] = FMA(state, read, results[v]);
        }
    }
    float *output = s->output + row * s->output_stride + column;
    UNROLLED for (int v = 0; v < vectors; v++)
        STORE(output + v * LANES, FMA(LOAD(input + v * LANES), SPLAT(s->skip), results[v]));
}

INLINE void scan_row(
    const int past_caches, const struct bored_scan *s, size_t row, const float *before) {
    size_t column = 0;
    for (; column + SCAN_VECTORS * LANES <= s->size; column += SCAN_VECTORS * LANES)
        scan_columns(SCAN_VECTORS, past_caches, s, row, column, before);
    for (; column < s->size; column += BORED_LANES)
        scan_columns(PARTS, past_caches, s, row, column, before);
}

FUNCTION void scan(const struct bored_scan *s) {
#if PAST_CACHES
    if (s->row_count == 1 && (uintptr_t)s->after % sizeof(lanes_f) == 0) {
        scan_row(1, s, 0, s->before);
        _mm_sfence();
        return;
    }
#endif
    for (size_t row = 0; row < s->row_count; row++) scan_row(0, s, row, row ? s->after : s->before);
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
