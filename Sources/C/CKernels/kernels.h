#pragma once
// Internal declarations shared by all SIMD targets. Not visible to Swift.
#include "CKernels.h"

#include <string.h>

#pragma STDC FP_CONTRACT OFF

#define BORED_WIDTH BORED_PANEL_WIDTH
/// Number of partial sums in every reduction. Element i is added to lane i % 16.
#define BORED_LANES 16

/// The most rows in a `bored_value_sum`.
enum { BORED_VALUE_ROWS = 8 };
/// Arguments for adding 32 dimensions of an 8-bit cache's values, weighted, to each row of `y`.
struct bored_value_sum {
    const uint8_t *values;  // [group_count][8][32][4]
    size_t group_count;
    const struct bored_input_group *weights;  // row r, group g at r * weight_stride + g
    size_t weight_stride, row_count;
    float *y;
    size_t y_stride;
};

/// Function table of one SIMD target. All other kernels are target-independent.
struct bored_kernels {
    void (*multiply)(const struct bored_product *product);
    void (*multiply_quantized)(const struct bored_product *product);
    void (*quantize)(const float *x, size_t count, struct bored_input_group *groups);
    /// Multiplies rows by `count` inputs of one Float16 panel, and adds to `y` if `resume` is set.
    void (*rows_by_panel)(
        size_t rows, const uint16_t *weights, size_t count, const float *x, size_t x_stride,
        float *y, size_t y_stride, int resume);
    void (*rms_norm)(
        const float *x, const float *weight, float epsilon, size_t width, float *y);
    void (*layer_norm)(
        const float *x, const float *weight, const float *bias, float epsilon, size_t width,
        float *y);
    void (*exponential)(const float *x, size_t count, float *y);
    /// y = function(x) * factors, or y = function(x) if `factors` is null.
    void (*activate)(
        int function, const float *x, const float *factors, size_t count, float *y);
    void (*soft_cap)(const float *x, float cap, size_t count, float *y);
    void (*half_from_float)(const float *x, size_t count, uint16_t *y);
    void (*float_from_half)(const uint16_t *x, size_t count, float *y);
    uint64_t (*read_probe)(const void *bytes, size_t byte_count);
    size_t (*multiply_probe)(int is_quantized, size_t rounds, int32_t *result);
    void (*delta)(const struct bored_delta *delta);
    void (*scan)(const struct bored_scan *scan);
    void (*convolve)(const struct bored_convolution *convolution);
    void (*multiply_floats)(const struct bored_float_product *product);
    void (*unpack_panel)(
        int format, const uint8_t *panel, size_t first, size_t count, float *y, size_t stride);
    /// The unnormalized softmax of one row's scores `visible ..< end`. Returns its denominator, and
    /// zeros the scores `begin ..< visible`.
    float (*soften)(
        const struct bored_attention *a, size_t index, float *scores, size_t begin, size_t visible,
        size_t end);
    void (*sum_values)(const struct bored_value_sum *sum);
};

const struct bored_kernels *bored_kernels(int level);
/// Returns the table with a target's integer kernels, which are all that the ARM targets differ in.
const struct bored_kernels *bored_quantized_kernels(int level);

/// A group of 32 weights of one output. Weight i is quants[i] * scales[i / 16] - minimums[i / 16].
struct bored_group {
    int8_t quants[BORED_GROUP];
    float scales[2], minimums[2];
};
/// Reads group `index` of output `lane` from a quantized panel.
void bored_read_group(
    int format, const uint8_t *panel, size_t index, size_t lane, struct bored_group *group);
/// Reads one weight of output `lane` from a Float16 or FP8 panel, as Float16 bits.
uint16_t bored_read_half(int format, const uint8_t *panel, size_t input, size_t lane);

extern const struct bored_kernels bored_scalar_kernels;
extern const struct bored_kernels bored_sse4_kernels;
extern const struct bored_kernels bored_avx2_kernels;
extern const struct bored_kernels bored_avx512_kernels;
extern const struct bored_kernels bored_avx512bw_kernels;
extern const struct bored_kernels bored_neon_kernels;
/// These two have only `multiply_quantized`, `multiply_probe` and `sum_values`.
extern const struct bored_kernels bored_dotprod_kernels, bored_i8mm_kernels;

// Activation quantization flushes a group to zero if its largest magnitude is below 2^-100.
#define BORED_SMALLEST_BITS 0x0D800000u
#define BORED_INFINITY_BITS 0x7F800000u
#define BORED_NAN_BITS 0x7FC00000u

// Constants of exp, as specified in docs/specs/arithmetic.md.
#define BORED_EXP_HIGHEST 0x1.64p6f
#define BORED_EXP_LOWEST -0x1.ap6f
#define BORED_LOG2_E 0x1.715476p0f
#define BORED_LN2_HIGH 0x1.62e4p-1f
#define BORED_LN2_LOW 0x1.7f7d1cp-20f
#define BORED_ROUNDING 0x1.8p23f
#define BORED_EXP_2 0x1.fffffcp-2f
#define BORED_EXP_3 0x1.555492p-3f
#define BORED_EXP_4 0x1.5558aep-5f
#define BORED_EXP_5 0x1.12397cp-7f
#define BORED_EXP_6 0x1.6a4f48p-10f

// Constants of gpt-oss's clamped SwiGLU.
#define BORED_CLAMP 7.0f
#define BORED_STEEPNESS 0x1.b3b646p0f

// GELU, tanh approximation: -2 sqrt(2 / pi), and the same times 0.044715.
#define BORED_GELU_1 -0x1.988454p0f
#define BORED_GELU_3 -0x1.2444f2p-4f
// GELU with erf: z = |x| / sqrt(2), t = 1 / (1 + 0.3 z), and exp(z^2) erfc(z) is approximated by t
// (ERF_0 + ERF_1 t + ...).
#define BORED_ROOT_HALF 0x1.6a09e6p-1f
#define BORED_ERF_STEP 0x1.333334p-2f
#define BORED_ERF_0 0x1.5a7f3ep-3f
#define BORED_ERF_1 0x1.5d9ffp-3f
#define BORED_ERF_2 0x1.2fcc82p-3f
#define BORED_ERF_3 0x1.b82af6p-3f
#define BORED_ERF_4 -0x1.83af92p-4f
#define BORED_ERF_5 0x1.186e96p-1f
#define BORED_ERF_6 -0x1.064926p-1f
#define BORED_ERF_7 0x1.f1374ep-2f
#define BORED_ERF_8 -0x1.09433cp-3f

static inline float bored_float_of_bits(uint32_t bits) {
    float value;
    memcpy(&value, &bits, sizeof value);
    return value;
}

static inline uint32_t bored_bits_of_float(float value) {
    uint32_t bits;
    memcpy(&bits, &value, sizeof bits);
    return bits;
}

/// Reduces the 16 partial sums in a fixed tree, with strides 8, 4, 2 and 1.
static inline float bored_sum_lanes(const float *lanes) {
    float sums[BORED_LANES];
    memcpy(sums, lanes, sizeof sums);
    for (size_t distance = BORED_LANES / 2; distance > 0; distance /= 2)
        for (size_t lane = 0; lane < distance; lane++)
            sums[lane] = sums[lane] + sums[lane + distance];
    return sums[0];
}

/// Adds the relative position biases to the attention scores `begin ..< end` of one query head and
/// row. `index` is row * group_count + head.
static inline void bored_add_biases(
    const struct bored_attention *a, size_t index, float *scores, size_t begin, size_t end) {
    size_t reach = a->bias_reach, own = a->position + index / a->group_count, i = begin;
    const float *biases = a->biases + index % a->group_count * (2 * reach + 1);
    size_t near_end = own + reach < end ? own + reach : end;
    for (; i < end && i + reach < own; i++) scores[i] = scores[i] + biases[0];
    for (; i < near_end; i++) scores[i] = scores[i] + biases[i + reach - own];
    for (; i < end; i++) scores[i] = scores[i] + biases[2 * reach];
}

static inline size_t bored_round_up(size_t count, size_t multiple) {
    return (count + multiple - 1) / multiple * multiple;
}

/// Returns the input row that convolution tap `tap` reads for `row`, from either the current batch
/// or the saved history.
static inline const float *bored_convolved(
    const struct bored_convolution *c, size_t row, size_t tap) {
    size_t place = row + tap, earlier = c->tap_count - 1;
    return place < earlier ? c->before + place * c->width : c->x + (place - earlier) * c->stride;
}
