// Attention over the KV cache of one layer and one request, in `b`. Each head stores its keys as
// [capacity / 32][size][32], followed by its values as [capacity][size], so that reads of both are
// coalesced.

enum { KEY_BLOCK = 32, TILE = SLICES * RUN_TERMS };

INLINE __global half *keys_of(__global uchar *cache, uint head, uint size, uint capacity) {
    return (__global half *)cache + 2 * (size_t)head * size * capacity;
}

INLINE size_t key_place(uint position, uint size) {
    return (size_t)(position / KEY_BLOCK) * size * KEY_BLOCK + position % KEY_BLOCK;
}

// Appends to the KV cache. Arguments: offset of the keys (the values follow them), row stride, head
// count, head size, cache capacity, first position.
KERNEL(remember) {
    uint size = n.s3, head = get_global_id(0) / size, i = get_global_id(0) % size;
    uint position = n.s5 + get_global_id(1);
    if (head >= n.s2) return;
    __global const float *key = work + n.s0 + get_global_id(1) * n.s1 + get_global_id(0);
    __global half *keys = keys_of(b, head, size, n.s4);
    vstore_half_rte(key[0], key_place(position, size) + i * KEY_BLOCK, keys);
    vstore_half_rte(key[n.s2 * size], ((size_t)n.s4 + position) * size + i, keys);
}

// Attention takes two kernels, `score` and then `attend`. The second dimension of both is a (row,
// head) pair. Their arguments: query offset and stride, output offset and stride, query head count,
// query heads per KV head, head size, cache capacity, first row's position, sliding window or 0,
// scale, soft cap or 0, whether `a` holds attention sinks, score offset and stride, index of the
// first pair.

// One query head of one row, and the positions from `begin` up to `end` that it attends to.
typedef struct {
    uint row, head, begin, end;
} query_span;

INLINE query_span span_of(uint16 n) {
    uint number = n.sf + get_global_id(1), row = number / n.s4, end = n.s8 + row + 1;
    return (query_span){row, number % n.s4, n.s9 && end > n.s9 ? end - n.s9 : 0, end};
}

// Computes attention scores, one position per work-item.
KERNEL(score) {
    query_span span = span_of(n);
    uint size = n.s6, j = span.begin + get_global_id(0);
    if (j >= span.end) return;
    __global const float *query = work + n.s0 + span.row * n.s1 + span.head * size;
    __global const half *key = keys_of(b, span.head / n.s5, size, n.s7) + key_place(j, size);
    float sum = 0;
#pragma unroll 16
    for (size_t i = 0; i < size; i++) sum = fma(query[i], vload_half(i * KEY_BLOCK, key), sum);
    sum = sum * as_float(n.sa);
    if (n.sb) sum = soft_cap(sum, as_float(n.sb));
    work[n.sd + get_global_id(1) * n.se + get_global_id(0)] = sum;
}

// Returns the largest of `count` scores. The whole work-group must call this.
INLINE float highest_score(__global const float *scores, uint count, __local float *tops) {
    float top = -INFINITY;
#pragma unroll 4
    for (uint j = get_local_id(0); j < count; j += TILE) top = scores[j] > top ? scores[j] : top;
    tops[get_local_id(0)] = top;
    barrier(CLK_LOCAL_MEM_FENCE);
    top = -INFINITY;
    for (uint other = 0; other < min(count, (uint)TILE); other++)
        top = tops[other] > top ? tops[other] : top;
    return top;
}

// Sums the values, weighted by the softmax of the scores. A work-group computes 32 elements of one
// head's output. It loads and weighs a tile of positions at once, and adds them in order: partial
// sums over ranges of positions would round differently from exact-1's single chain.
KERNEL(attend) {
    __local float tops[TILE], weights[TILE], sums[LANES], totals[SUM_LANES];
    query_span span = span_of(n);
    uint item = get_local_id(0), lane = item % LANES, slice = item / LANES;
    uint size = n.s6, i = get_group_id(0) * LANES + lane, count = span.end - span.begin;
    __global const float *scores = work + n.sd + get_global_id(1) * n.se;
    __global const half *values =
        keys_of(b, span.head / n.s5, size, n.s7) + (size_t)n.s7 * size + min(i, size - 1);
    if (slice == 0) sums[lane] = 0;
    if (item < SUM_LANES) totals[item] = 0;
    float top = highest_score(scores, count, tops);
    // Runs of positions are aligned to 32, like the cache's capacity, so each lies within it.
    uint last_run = (span.end - 1) / RUN_TERMS;
    for (uint first = span.begin / RUN_TERMS; first <= last_run; first += SLICES) {
        uint start = min(first + slice, last_run) * RUN_TERMS;
        uint own = first * RUN_TERMS + item - span.begin;
        __global const half *run = values + (size_t)start * size;
        float2 terms[RUN_TERMS];
        float score = scores[min(own, count - 1)];
#pragma unroll
        for (int k = 0; k < RUN_TERMS; k++) terms[k].y = vload_half(k * size, run);
        weights[item] = own < count ? exponential(score - top) : 0.0f;
        barrier(CLK_LOCAL_MEM_FENCE);
        if (item < SUM_LANES) {
            float total = totals[item];
#pragma unroll
            for (int k = 0; k < TILE; k += SUM_LANES) total = total + weights[k + item];
            totals[item] = total;
        }
        // A position outside the span adds +0 times -0, which changes no sum, not even -0.
#pragma unroll
        for (int k = 0; k < RUN_TERMS; k++) {
            terms[k].x = weights[slice * RUN_TERMS + k];
            if (start + k - span.begin >= count) terms[k].y = -0.0f;
        }
        chain_slices(terms, RUN_TERMS, last_run + 1 - first, sums);
    }
    if (slice > 0 || i >= size) return;
    float total = sum_of_lanes(totals);
    if (n.sc) total = total + exponential(((__global const float *)a)[span.head] - top);
    work[n.s2 + span.row * n.s3 + span.head * size + i] = divide(sums[lane], total);
}
