// Sizes in a panel, and the table of formats as data. Compiled as C and as OpenCL C; the including
// file defines TABLE, the qualifiers of a constant table.

enum {
    /// Sizes in bytes across a panel's 32 outputs: one byte each, one Float16 each, one 32-bit word
    /// each, and the nibbles of one group.
    ROW_OF_BYTES = 32,
    HALVES = 2 * ROW_OF_BYTES,
    WORDS = 4 * ROW_OF_BYTES,
    NIBBLES = 4 * WORDS,
    /// The size of the scales that precede the groups in a block of Q4_K or Q5_K, and of Q6_K.
    K_HEADER = 2 * HALVES + 3 * WORDS,
    Q6_K_HEADER = HALVES + 4 * WORDS,
    /// The inputs and the size of an FP8 block: a Float32 scale per output, then a byte per weight.
    F8_INPUTS = 64,
    F8_BLOCK = WORDS + F8_INPUTS * ROW_OF_BYTES,
};

/// Turns a sign-extended FP8 (E4M3) byte into the bits of a Float16 that is F8_SHRINKAGE times
/// smaller. The two formats have the same fields and the same rule for subnormals.
#define shrunk_half_of_f8(byte) ((byte) << 7 & 0xBF80)
#define F8_SHRINKAGE 256.0f

#define FORMAT_ROW(name, ...) {__VA_ARGS__},
TABLE struct bored_format bored_formats[BORED_FORMAT_COUNT] = {
    {1, 2, 0, 0, 0, BORED_FLOATS}, BORED_ALL_FORMATS(FORMAT_ROW)};

/// The number of scales per group of 32 weights in a format with these traits.
#define parts_of_group(traits) ((traits) & BORED_HALF_SCALES ? 2 : 1)
