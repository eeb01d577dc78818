// Attention over the KV cache of one layer and one request, in `b`. Each head stores its keys as
// [capacity / 32][size][32], followed by its values as [capacity][size], so that reads of both are
// coalesced.

enum { KEY_BLOCK = 32, ATTENTION_ITEMS = 128 };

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

// Computes attention, with one work-group per head and row. Arguments: query offset and stride,
// output offset and stride, query head count, query heads per KV head, head size, cache capacity,
// first row's position, sliding window or 0, scale, soft cap or 0, whether `a` holds attention
// sinks, score offset and stride, index of the first (row, head) pair.
KERNEL(attend) {
    __local float tops[ATTENTION_ITEMS], lanes[SUM_LANES];
    uint item = get_local_id(0), size = n.s6, number = n.sf + get_group_id(0);
    uint row = number / n.s4, head = number % n.s4, end = n.s8 + row + 1;
    uint begin = n.s9 && end > n.s9 ? end - n.s9 : 0;
    __global const float *query = work + n.s0 + row * n.s1 + head * size;
    __global float *scores = work + n.sd + get_group_id(0) * n.se;
    __global const half *keys = keys_of(b, head / n.s5, size, n.s7);
    float highest = -INFINITY;
    for (uint j = begin + item; j < end; j += ATTENTION_ITEMS) {
        float score = 0;
        for (uint i = 0; i < size; i++)
            score = fma(query[i], vload_half(key_place(j, size) + i * KEY_BLOCK, keys), score);
        score = score * as_float(n.sa);
        if (n.sb) score = soft_cap(score, as_float(n.sb));
        scores[j - begin] = score;
        if (score > highest) highest = score;
    }
    tops[item] = highest;
    barrier(CLK_LOCAL_MEM_FENCE);
    float top = -INFINITY;
    for (int other = 0; other < ATTENTION_ITEMS; other++)
        if (tops[other] > top) top = tops[other];
    for (uint j = item; j < end - begin; j += ATTENTION_ITEMS)
        scores[j] = exponential(scores[j] - top);
    barrier(CLK_GLOBAL_MEM_FENCE);
    if (item < SUM_LANES) {
        float sum = 0;
        for (uint j = begin + item; j < end; j += SUM_LANES) sum = sum + scores[j - begin];
        lanes[(begin + item) % SUM_LANES] = sum;
    }
    barrier(CLK_LOCAL_MEM_FENCE);
    float total = sum_of_lanes(lanes);
    if (n.sc) total = total + exponential(((__global const float *)a)[head] - top);
    for (uint i = item; i < size; i += ATTENTION_ITEMS) {
        float sum = 0;
        for (uint j = begin; j < end; j++)
            sum = fma(scores[j - begin], vload_half(((size_t)n.s7 + j) * size + i, keys), sum);
        work[n.s2 + row * n.s3 + head * size + i] = divide(sum, total);
    }
}
