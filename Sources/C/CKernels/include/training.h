#pragma once
/// CPU kernels for fine-tuning (docs/specs/training.md). Like the others, they give the same bits
/// on every CPU and SIMD target.
#include <stddef.h>
#include <stdint.h>

/// Arguments of the Float32 matmul y = x w. Each result is one chain of fused multiply-adds in the
/// order of the inputs, which starts at zero or, if `accumulates` is set, at its value in `y`.
struct bored_float_product {
    size_t row_count, input_count, output_count;
    /// Input i of row r is at r * x_stride + i * x_step, so `x` can be a transposed matrix.
    const float *x;
    size_t x_stride, x_step;
    /// The weight of input i for output o is at i * w_stride + o.
    const float *w;
    size_t w_stride;
    float *y;
    size_t y_stride;
    int accumulates;
};
void bored_multiply_floats(int level, const struct bored_float_product *product);

/// Dequantizes the inputs `first ..< first + count` of one panel to 32 rows of Float32, one per
/// output. `first` is a multiple of the format's block size, and `stride` has room for `count`
/// rounded up to a multiple of 32.
void bored_unpack_panel(
    int level, int format, const uint8_t *panel, size_t first, size_t count, float *y,
    size_t stride);

/// y[c][r] = x[r][c]
void bored_transpose(
    const float *x, size_t x_stride, size_t row_count, size_t column_count, float *y,
    size_t y_stride);

/// Computes softmax(scale * x) in place, and returns the largest scaled value and the denominator.
struct bored_softmax {
    float highest, sum;
};
struct bored_softmax bored_softmax(int level, float scale, size_t count, float *x);

/// Turns the gradient of a softmax's `weights` into that of its input, in place.
void bored_softmax_gradient(const float *weights, float scale, size_t count, float *gradient);
/// Turns the gradient of an RMSNorm's output into that of its input `x`, in place.
void bored_rms_norm_gradient(
    const float *x, const float *weight, float epsilon, size_t width, float *gradient);
/// Replaces the gate and up values of a SwiGLU with their gradients, given that of its output.
void bored_swiglu_gradient(int level, const float *gradient, size_t count, float *gate, float *up);
/// The same for GELU's tanh approximation as the gate's activation.
void bored_geglu_gradient(int level, const float *gradient, size_t count, float *gate, float *up);
/// Turns the gradient of a soft cap's output `y` into that of its input, in place.
void bored_soft_cap_gradient(const float *y, float cap, size_t count, float *gradient);

/// Converts to little-endian bfloat16, rounding to nearest with ties to even, and both zeros to +0.
/// Returns 0 if a result is not finite.
int bored_bf16_from_float(const float *x, size_t count, uint8_t *y);
int bored_bf16_is_finite(const uint8_t *x, size_t count);
/// Adds little-endian bfloat16 values to `y`.
void bored_add_bf16(const uint8_t *x, size_t count, float *y);

/// The sum of the squares of `x`, in 16 Float64 lanes.
double bored_sum_of_squares(const float *x, size_t count);

/// The constants of one AdamW update. The gradient is multiplied by `gradient_scale` first.
struct bored_adam {
    float gradient_scale, beta1, beta2, epsilon;
    /// The factor of the weight decay, the learning rate over the first moment's bias correction,
    /// and the square root of the second moment's.
    float decay, step_size, correction;
};
void bored_adam_update(
    struct bored_adam adam, const float *gradient, size_t count, float *first_moment,
    float *second_moment, float *parameters);
