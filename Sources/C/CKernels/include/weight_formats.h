// The weight formats after Float16. The quantized ones are the GGML types of the same name. The CPU
// kernels, the OpenCL kernels and Swift all take their formats from this table.
//
// To add a format, append a row here and write its decoder in decoders.h. A format's position in
// the table is its number in a piece header (model-format.md), so rows are never reordered.
#ifndef BORED_QUANTIZED_FORMATS

enum {
    /// Each half of a group of 32 weights has its own scale, and its own minimum if there are any.
    BORED_HALF_SCALES = 1,
    /// A minimum is subtracted from the scaled quants.
    BORED_MINIMUMS = 2,
    /// Quants are signed bytes. Otherwise they are unsigned, and at most `largest`.
    BORED_SIGNED = 4,
    /// Quants come from a codebook, which makes decoding slower than reading memory.
    BORED_CODEBOOK = 8,
    /// Panels have a layout of the format's own (packing.c) instead of interleaved GGML blocks.
    BORED_REGROUPED = 16,
    /// Weights decode to Float16, and multiply activations that are not quantized.
    BORED_FLOATS = 32,
};

// A weight is scale * (quant - zero point) - minimum. "Scale at" is the byte offset of the Float16
// that scales a whole GGML block. Two MXFP4 blocks count as one, to fill whole cache lines. An
// NVFP4 block follows its matrix's Float32 scale. X marks the quantized formats, and F those with
// floating-point weights.
//
//    name     inputs bytes scale at  zero point largest  traits
#define BORED_FORMATS(X, F)                                                                    \
    X(Q8_0,        32,  34,        0,          0,    127, BORED_REGROUPED | BORED_SIGNED)      \
    X(Q4_0,        32,  18,        0,          8,     15, BORED_REGROUPED)                     \
    X(Q4_K,       256, 144,        0,          0,     15, BORED_REGROUPED | BORED_MINIMUMS)    \
    X(Q5_K,       256, 176,        0,          0,     31, BORED_REGROUPED | BORED_MINIMUMS)    \
    X(Q6_K,       256, 210,      208,         32,     63, BORED_REGROUPED | BORED_HALF_SCALES) \
    X(MXFP4,       64,  34,        0,         12,     24, BORED_REGROUPED)                     \
    X(Q4_1,        32,  20,        0,          0,     15, BORED_MINIMUMS)                      \
    X(Q5_0,        32,  22,        0,         16,     31, 0)                                   \
    X(Q5_1,        32,  24,        0,          0,     31, BORED_MINIMUMS)                      \
    X(Q2_K,       256,  84,       80,          0,      3, BORED_HALF_SCALES | BORED_MINIMUMS)  \
    X(Q3_K,       256, 110,      108,          4,      7, BORED_HALF_SCALES)                   \
    X(IQ4_NL,      32,  18,        0,          0,    127, BORED_SIGNED)                        \
    X(IQ4_XS,     256, 136,        0,          0,    127, BORED_SIGNED)                        \
    X(IQ3_XXS,    256,  98,        0,         62,    124, BORED_CODEBOOK)                      \
    X(IQ3_S,      256, 110,        0,         15,     30, BORED_CODEBOOK)                      \
    X(IQ2_XXS,    256,  66,        0,         43,     86, BORED_CODEBOOK)                      \
    X(IQ2_XS,     256,  74,        0,         43,     86, BORED_CODEBOOK | BORED_HALF_SCALES)  \
    X(IQ2_S,      256,  82,        0,         43,     86, BORED_CODEBOOK | BORED_HALF_SCALES)  \
    X(IQ1_S,      256,  50,        0,          9,     18, BORED_CODEBOOK)                      \
    X(IQ1_M,      256,  56,       54,          9,     18, BORED_CODEBOOK | BORED_HALF_SCALES)  \
    X(TQ1_0,      256,  54,       52,          1,      2, 0)                                   \
    X(TQ2_0,      256,  66,       64,          1,      3, 0)                                   \
    X(Q1_0,       128,  18,        0,          1,      2, 0)                                   \
    X(Q2_0,        64,  18,        0,          1,      3, 0)                                   \
    F(F8_E4M3,     64,  68,        0,          0,      0, BORED_REGROUPED | BORED_FLOATS)      \
    X(NVFP4,       64,  40,        0,         12,     24, BORED_HALF_SCALES)                   \
    X(PQ2_0,      128,  34,        0,          1,      3, BORED_REGROUPED)                     \
    X(PTQ1_0,     128,  28,       26,          1,      2, 0)

#define BORED_NO_FORMAT(...)
#define BORED_QUANTIZED_FORMATS(X) BORED_FORMATS(X, BORED_NO_FORMAT)
#define BORED_ALL_FORMATS(X) BORED_FORMATS(X, X)

#define BORED_FORMAT_NUMBER(name, ...) BORED_##name,
enum { BORED_FLOAT16, BORED_ALL_FORMATS(BORED_FORMAT_NUMBER) BORED_FORMAT_COUNT };

/// One row of the table of weight formats.
struct bored_format {
    /// Weights and bytes per block of one output.
    int block_inputs, block_bytes;
    int scale_at, zero_point, largest, traits;
};
#endif
