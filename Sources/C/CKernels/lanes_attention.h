// SIMD softmax of attention's scores. Included by lanes.h.

/// Vectors of scores that are processed together, to hide the latency of each one's instructions.
enum { SOFT_VECTORS = 4 };

INLINE lanes_f higher(lanes_f x, lanes_f top) { return SELECT(x > top, x, top); }

INLINE float highest_score(const float *scores, size_t begin, size_t end) {
    lanes_f tops[SOFT_VECTORS];
    UNROLLED for (int v = 0; v < SOFT_VECTORS; v++) tops[v] = SPLAT(-__builtin_inff());
    size_t i = begin;
    for (; i + SOFT_VECTORS * LANES <= end; i += SOFT_VECTORS * LANES)
        UNROLLED for (int v = 0; v < SOFT_VECTORS; v++)
            tops[v] = higher(LOAD(scores + i + v * LANES), tops[v]);
    for (; i < end; i += LANES) tops[0] = higher(LOAD(scores + i), tops[0]);
    UNROLLED for (int v = 1; v < SOFT_VECTORS; v++) tops[0] = higher(tops[v], tops[0]);
    float highest = -__builtin_inff();
    for (int lane = 0; lane < LANES; lane++)
        if (tops[0][lane] > highest) highest = tops[0][lane];
    return highest;
}

/// Replaces `count` vectors of scores with exp(score * scale - highest), and adds them to `parts`.
///
/// These are the bits of `exponential`, in fewer steps because no argument is positive. The
/// polynomial is scaled by 2^-65, which is exact, so that 2^(n + 65) is a normal number and one
/// product rounds the result. Its exponent field is n + 192, and an even addend moves no tie.
INLINE void exponentiate(
    const int count, float *scores, float scale, float highest, lanes_f *parts) {
    const float terms[] = {BORED_EXP_5, BORED_EXP_4, BORED_EXP_3, BORED_EXP_2, 1, 1};
    const lanes_f rounding = SPLAT(BORED_ROUNDING + 192);
    lanes_f r[SOFT_VECTORS], shifted[SOFT_VECTORS], p[SOFT_VECTORS];
#define EACH(value, expression) \
    UNROLLED for (int v = 0; v < count; v++) { value = expression; KEEP(value); }
    EACH(r[v], LOAD(scores + v * LANES) * SPLAT(scale))
    EACH(r[v], r[v] - SPLAT(highest))
    EACH(r[v], higher(SPLAT(BORED_EXP_LOWEST), r[v]))
    EACH(shifted[v], FMA(r[v], SPLAT(BORED_LOG2_E), rounding))
    EACH(p[v], shifted[v] - rounding)
    EACH(r[v], FMA(-p[v], SPLAT(BORED_LN2_HIGH), r[v]))
    EACH(r[v], FMA(-p[v], SPLAT(BORED_LN2_LOW), r[v]))
    UNROLLED for (int k = 0; k < 6; k++)
        EACH(p[v], FMA(k ? p[v] : SPLAT(BORED_EXP_6 * 0x1p-65f), r[v], SPLAT(terms[k] * 0x1p-65f)))
    EACH(p[v], p[v] * (lanes_f)((lanes_i)shifted[v] << 23))
#undef EACH
    UNROLLED for (int v = 0; v < count; v++) {
        STORE(scores + v * LANES, p[v]);
        parts[v % PARTS] = parts[v % PARTS] + p[v];
    }
}

/// Unnormalized softmax: scales and soft-caps the scores `begin ..< end`, then replaces each with
/// exp(score - max). Returns the denominator, including the attention sink if there is one. `begin`
/// is a multiple of 16. Scores before `visible` are masked to 0. `index` is the scores' row *
/// group_count + head.
INLINE float soften_by(
    const int has_cap, const struct bored_attention *a, size_t index, float *scores, size_t begin,
    size_t visible, size_t end) {
    const float *sink = a->sinks ? a->sinks + index % a->group_count : NULL;
    // A positive scale keeps the order of the scores, so it can wait for the last pass.
    const int scales_late = !has_cap && !a->biases && a->scale > 0;
    if (!scales_late) {
        for (size_t i = end; i % LANES; i++) scores[i] = 0;
        for (size_t i = begin; i < end; i += LANES) {
            lanes_f scaled = LOAD(scores + i) * SPLAT(a->scale);
            STORE(scores + i, has_cap ? soft_cap(scaled, a->cap) : scaled);
        }
    }
    if (a->biases) bored_add_biases(a, index, scores, visible, end);
    // Mask with -infinity, which exp turns into 0.
    for (size_t i = begin; i < visible; i++) scores[i] = -__builtin_inff();
    for (size_t i = end; i % BORED_LANES; i++) scores[i] = -__builtin_inff();
    const float scale = scales_late ? a->scale : 1;
    const float highest = highest_score(scores, begin, end) * scale;
    lanes_f parts[PARTS] = {0};
    size_t i = begin;
    for (; i + SOFT_VECTORS * LANES <= end; i += SOFT_VECTORS * LANES)
        exponentiate(SOFT_VECTORS, scores + i, scale, highest, parts);
    for (; i < end; i += BORED_LANES) exponentiate(PARTS, scores + i, scale, highest, parts);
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
