// What the CPU kernels' weight decoders need in OpenCL C (CKernels/decoders.h). One work-item reads
// one lane. serve.c puts the table of formats before this file and the decoders after it.

#define TABLE __constant
#define TABLE_POINTER __constant
typedef uchar uint8_t;
typedef uint uint32_t;
typedef uint lanes_u;
typedef float lanes_f;

// A block of a quantized panel, and the output to read from it.
typedef struct {
    bytes start;
    int lane;
} panel_block;

#define float_of(n) (float)as_int(n)
#define float_of_bits as_float
#define larger(m, n) as_uint(max(as_int(m), as_int(n)))
#define gather(b, table, index) (table)[index]

INLINE float float_of_half(uint bits) {
    ushort low = (ushort)bits;
    return vload_half(0, (__private const half *)&low);
}

INLINE uint look_up(__constant uchar *table, uint codes) {
    uchar4 n = as_uchar4(codes);
    return as_uint((uchar4)(table[n.x], table[n.y], table[n.z], table[n.w]));
}

INLINE uint byte_at(panel_block b, int offset) { return b.start[offset + b.lane]; }
INLINE uint signed_byte_at(panel_block b, int offset) { return as_char(b.start[offset + b.lane]); }

INLINE uint word_at(panel_block b, int offset) {
    return ((__global const uint *)(b.start + offset))[b.lane];
}

INLINE float half_at(panel_block b, int offset) {
    return vload_half(b.lane, (__global const half *)(b.start + offset));
}
