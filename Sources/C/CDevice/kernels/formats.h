// How each quantized weight format is laid out in a panel, and how its weights are decoded. This is
// all that the matmul kernels know about formats. `format` is always a compile-time constant.
//
// A panel is a sequence of blocks. A block is a header followed by groups of 32 weights, for each
// of the panel's 32 outputs (lanes).

enum { FLOAT16, Q8_0, Q4_0, Q4_K, Q5_K, Q6_K, MXFP4 };
enum { HALVES = 2 * LANES, WORDS = 4 * LANES, NIBBLES = 4 * WORDS };

// Panel layout by format: groups per block, bytes per block header, and bytes per group.
__constant int group_counts[] = {1, 1, 1, 8, 8, 8, 2};
__constant int head_sizes[] = {
    0, HALVES, HALVES, 2 * HALVES + 3 * WORDS, 2 * HALVES + 3 * WORDS, HALVES + 4 * WORDS, HALVES};
__constant int group_sizes[] = {
    0, 8 * WORDS, NIBBLES, NIBBLES, NIBBLES + WORDS, NIBBLES + 2 * WORDS, NIBBLES};
__constant char mxfp4_values[] = {0, 1, 2, 3, 4, 6, 8, 12, 0, -1, -2, -3, -4, -6, -8, -12};

INLINE int groups_per_block(int format) { return group_counts[format]; }

// Returns the size in bytes of one block of a panel, for all lanes together.
INLINE int panel_block_size(int format) {
    return head_sizes[format] + group_counts[format] * group_sizes[format];
}

// Returns the number by which every quant of `read_quad` exceeds the integer that it stands for.
INLINE int zero_point(int format) { return format == Q4_0 ? 8 : format == Q6_K ? 32 : 0; }

INLINE bool has_scale_per_half(int format) { return format == Q6_K; }

INLINE bool has_minimum(int format) { return format == Q4_K || format == Q5_K; }

INLINE uint word(bytes place, int index, int lane) {
    return ((__global const uint *)place)[index * LANES + lane];
}

// Returns the quants of inputs 4t to 4t + 3 of a block's group g, as four signed bytes.
INLINE uint read_quad(int format, bytes block, int g, int t, int lane) {
    bytes group = block + head_sizes[format] + g * group_sizes[format];
    if (format == Q8_0) return word(group, t, lane);
    uint q = word(group, t / 2, lane) >> 4 * (t % 2) & 0x0F0F0F0Fu;
    if (format == Q5_K) q |= (word(group, 4, lane) >> t & 0x01010101u) << 4;
    if (format == Q6_K) q |= (word(group, 4 + t / 4, lane) >> 2 * (t % 4) & 0x03030303u) << 4;
    if (format != MXFP4) return q;
    uchar4 n = as_uchar4(q);
    return as_uint(
        (char4)(mxfp4_values[n.x], mxfp4_values[n.y], mxfp4_values[n.z], mxfp4_values[n.w]));
}

// Returns the scale of a block's group g in x, or the scales of its halves in x and y. Its minimum,
// which is subtracted from every weight, is in z.
INLINE float3 read_scales(int format, bytes block, int g, int lane) {
    if (format == MXFP4) {
        uint e = block[g * LANES + lane];
        return (float3)(as_float(e < 2 ? 0x00200000u << e : (e - 1) << 23), 0, 0);
    }
    float d = half_at(block, 0, lane);
    if (format == Q8_0 || format == Q4_0) return (float3)(d, 0, 0);
    if (format == Q6_K) {
        bytes s = block + HALVES + 2 * g * LANES + lane;
        return (float3)(d * as_char(s[0]), d * as_char(s[LANES]), 0);
    }
    // Choose between the two packings with a mask, so that no load waits for a branch.
    bytes packed = block + 2 * HALVES;
    uint shift = 8 * (g % 4), third = word(packed, 2, lane) >> shift;
    uint2 low = (uint2)(word(packed, 0, lane), word(packed, 1, lane)) >> shift;
    uint2 high = ((uint2)(third, third >> 4) & 15) | (low >> 2 & 48);
    uint2 both = (low & 63) ^ (((low & 63) ^ high) & (uint)-(g / 4));
    return (float3)(d * both.x, 0, half_at(block, 1, lane) * both.y);
}
