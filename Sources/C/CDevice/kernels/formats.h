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
    bytes codebooks;
} panel_block;

#define float_of(n) (float)as_int(n)
#define float_of_bits as_float
#define larger(m, n) as_uint(max(as_int(m), as_int(n)))
#define gather(b, table, index) ((__global const struct codebook_buffer *)b.codebooks)->table[index]

INLINE float float_of_half(uint bits) {
    ushort low = (ushort)bits;
    return vload_half(0, (__private const half *)&low);
}

// Takes each byte from `set` if that byte of `codes` has the bit, and otherwise from `clear`.
INLINE uint select_bytes(uint clear, uint set, uint codes, int bit) {
    return clear ^ ((clear ^ set) & (codes >> bit & 0x01010101u) * 255u);
}

INLINE uint word_of(__constant uchar *table) {
    return table[0] | table[1] << 8 | table[2] << 16 | (uint)table[3] << 24;
}

INLINE uint look_up_two(__constant uchar *table, uint codes) {
    return select_bytes(table[0] * 0x01010101u, table[1] * 0x01010101u, codes, 0);
}

INLINE uint look_up_four(__constant uchar *table, uint codes) {
    return select_bytes(look_up_two(table, codes), look_up_two(table + 2, codes), codes, 1);
}

// Looks up the low three bits of each byte, with the vendor's byte permute if there is one.
INLINE uint look_up_eight(__constant uchar *table, uint codes) {
    codes &= 0x07070707u;
#if defined(DOT_NVIDIA)
    // This instruction takes its four indices as nibbles.
    uint pairs = codes | codes >> 4, nibbles = (pairs & 0xFFu) | (pairs >> 8 & 0xFF00u);
    uint low = word_of(table), high = word_of(table + 4), entries;
    __asm__("prmt.b32 %0, %1, %2, %3;" : "=r"(entries) : "r"(low), "r"(high), "r"(nibbles));
    return entries;
#elif defined(DOT_AMD) || defined(DOT_AMD_RDNA3)
    return __builtin_amdgcn_perm(word_of(table + 4), word_of(table), codes);
#else
    return select_bytes(look_up_four(table, codes), look_up_four(table + 4, codes), codes, 2);
#endif
}

// The table is read only at fixed indices, so its entries become immediate operands.
INLINE uint look_up(__constant uchar *table, uint codes) {
    return select_bytes(look_up_eight(table, codes), look_up_eight(table + 8, codes), codes, 3);
}

INLINE uint byte_at(panel_block b, int offset) { return b.start[offset + b.lane]; }
INLINE uint signed_byte_at(panel_block b, int offset) { return as_char(b.start[offset + b.lane]); }

INLINE uint word_at(panel_block b, int offset) {
    return ((__global const uint *)(b.start + offset))[b.lane];
}

INLINE float half_at(panel_block b, int offset) {
    return vload_half(b.lane, (__global const half *)(b.start + offset));
}
