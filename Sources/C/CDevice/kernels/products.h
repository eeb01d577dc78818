// Matmuls over weights packed in panels.
//
// Each work-item accumulates one output in input order, for either one row or eight. The 32
// work-items of a work-group cover one panel, so their reads are coalesced.

enum { FLOAT16, Q8_0, Q4_0, Q4_K, Q5_K, Q6_K, MXFP4 };
enum { LANES = 32, MOST_ROWS = 8 };
enum { HALVES = 2 * LANES, WORDS = 4 * LANES, NIBBLES = 4 * WORDS };

// Panel layout by format: groups per block, bytes per block header, and bytes per group.
__constant int group_counts[] = {0, 1, 1, 8, 8, 8, 2};
__constant int head_sizes[] = {
    0, HALVES, HALVES, 2 * HALVES + 3 * WORDS, 2 * HALVES + 3 * WORDS, HALVES + 4 * WORDS, HALVES};
__constant int group_sizes[] = {
    0, 8 * WORDS, NIBBLES, NIBBLES, NIBBLES + WORDS, NIBBLES + 2 * WORDS, NIBBLES};
__constant char mxfp4_values[] = {0, 1, 2, 3, 4, 6, 8, 12, 0, -1, -2, -3, -4, -6, -8, -12};

INLINE uint word(bytes place, int index, int lane) {
    return ((__global const uint *)place)[index * LANES + lane];
}

INLINE float half_at(bytes place, int index, int lane) {
    return vload_half(index * LANES + lane, (__global const half *)place);
}

// Returns the quants of four inputs, with the format's zero point subtracted.
INLINE int4 quad(int format, bytes group, int t, int lane) {
    if (format == Q8_0) return convert_int4(as_char4(word(group, t, lane)));
    uint q = word(group, t / 2, lane) >> 4 * (t % 2) & 0x0F0F0F0Fu;
    if (format == Q5_K) q |= (word(group, 4, lane) >> t & 0x01010101u) << 4;
    if (format == Q6_K) q |= (word(group, 4 + t / 4, lane) >> 2 * (t % 4) & 0x03030303u) << 4;
    int4 n = convert_int4(as_uchar4(q));
    if (format != MXFP4) return n - (format == Q4_0 ? 8 : format == Q6_K ? 32 : 0);
    return (int4)(mxfp4_values[n.x], mxfp4_values[n.y], mxfp4_values[n.z], mxfp4_values[n.w]);
}

// Returns a group's scale and minimum, or for Q6_K the scales of its two halves.
INLINE float2 factors(int format, bytes head, int g, int lane) {
    if (format == MXFP4) {
        uint e = head[g * LANES + lane];
        return (float2)(as_float(e < 2 ? 0x00200000u << e : (e - 1) << 23), 0);
    }
    float d = half_at(head, 0, lane);
    if (format == Q8_0 || format == Q4_0) return (float2)(d, 0);
    if (format == Q6_K) {
        bytes s = head + HALVES + 2 * g * LANES + lane;
        return (float2)(d * as_char(s[0]), d * as_char(s[LANES]));
    }
    bytes b = head + 2 * HALVES + 4 * lane + g % 4;
    int s = g < 4 ? b[0] % 64 : b[2 * WORDS] % 16 + b[0] / 64 * 16;
    int m = g < 4 ? b[WORDS] % 64 : b[2 * WORDS] / 16 + b[WORDS] / 64 * 16;
    return (float2)(d * s, half_at(head, 1, lane) * m);
}

INLINE float chain_group(
    int format, const int4 *weights, float2 factor, __global const input_group *x, float sum) {
    int4 low = 0, high = 0;
#pragma unroll
    for (int t = 0; t < QUADS / 2; t++) {
        low += weights[t] * convert_int4(x->quants[t]);
        high += weights[t + QUADS / 2] * convert_int4(x->quants[t + QUADS / 2]);
    }
    int first = low.x + low.y + low.z + low.w, second = high.x + high.y + high.z + high.w;
    if (format == Q6_K) {
        sum = fma((float)first, factor.x * x->scale, sum);
        return fma((float)second, factor.y * x->scale, sum);
    }
    sum = fma((float)(first + second), factor.x * x->scale, sum);
    return format == Q4_K || format == Q5_K ? fma(-factor.y, x->weighted, sum) : sum;
}

// `format` and `together` are compile-time constants, so the accumulators stay in registers.
INLINE void multiply(
    int format, int together, bytes panel, int input_count, bytes rows, int row_count,
    int row_stride, __global float *results, uint output_count, uint result_stride) {
    int lane = get_local_id(0), first = get_global_id(1) * together;
    float sums[MOST_ROWS];
    bytes x[MOST_ROWS];
    for (int r = 0; r < together; r++) {
        sums[r] = 0;
        // Rows past the end recompute the last row, and their results are discarded.
        x[r] = rows + min(first + r, row_count - 1) * row_stride;
    }
    if (format == FLOAT16) {
        // Unroll to keep many loads in flight, which a single row needs to hide memory latency.
#pragma unroll 8
        for (int i = 0; i < input_count; i++) {
            float weight = half_at(panel, i, lane);
            for (int r = 0; r < together; r++)
                sums[r] = fma(((__global const float *)x[r])[i], weight, sums[r]);
        }
    } else {
        int count = group_counts[format], size = head_sizes[format] + count * group_sizes[format];
        for (int g = 0; g < input_count / GROUP; g++) {
            bytes head = panel + g / count * size;
            bytes group = head + head_sizes[format] + g % count * group_sizes[format];
            float2 factor = factors(format, head, g % count, lane);
            int4 weights[QUADS];
#pragma unroll
            for (int t = 0; t < QUADS; t++) weights[t] = quad(format, group, t, lane);
            for (int r = 0; r < together; r++)
                sums[r] = chain_group(
                    format, weights, factor, (__global const input_group *)x[r] + g, sums[r]);
        }
    }
    for (int r = 0; r < together; r++)
        if (first + r < row_count && get_global_id(0) < output_count)
            results[(first + r) * result_stride + get_global_id(0)] = sums[r];
}

// Matmul kernels. Arguments: index of the first panel in `a`, panel size in bytes, input count,
// activation offset, row count, activation stride, output offset, output count from the first
// panel, output stride.
#define PRODUCT(format, together)                                                                 \
    KERNEL(multiply_##format##_##together) {                                                      \
        multiply(                                                                                 \
            format, together, a + (n.s0 + get_group_id(0)) * n.s1, n.s2, (bytes)(work + n.s3),    \
            n.s4, 4 * n.s5, work + n.s6, n.s7, n.s8);                                             \
    }
#define KERNELS(format) PRODUCT(format, 1) PRODUCT(format, 8)
KERNELS(0) KERNELS(1) KERNELS(2) KERNELS(3) KERNELS(4) KERNELS(5) KERNELS(6)
