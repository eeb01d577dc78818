// The parts of fine-tuning that take little time beside the matmuls. They use unfused operations in
// a fixed order, so all SIMD targets share them.
#include "kernels.h"

/// The sum of x[i] * y[i], or of x[i] if `y` is null, in 16 lanes.
static inline float sum_of_products(const float *x, const float *y, size_t count) {
    float lanes[BORED_LANES] = {0};
    size_t i = 0;
    for (; i + BORED_LANES <= count; i += BORED_LANES)
        for (size_t lane = 0; lane < BORED_LANES; lane++)
            lanes[lane] = lanes[lane] + (y ? x[i + lane] * y[i + lane] : x[i + lane]);
    for (size_t lane = 0; i < count; i++, lane++)
        lanes[lane] = lanes[lane] + (y ? x[i] * y[i] : x[i]);
    return bored_sum_lanes(lanes);
}

void bored_transpose(
    const float *x, size_t x_stride, size_t row_count, size_t column_count, float *y,
    size_t y_stride) {
    // A few rows at a time, so that both sides stay in L1.
    enum { TOGETHER = 16 };
    for (size_t first = 0; first < row_count; first += TOGETHER) {
        size_t end = first + TOGETHER < row_count ? first + TOGETHER : row_count;
        for (size_t column = 0; column < column_count; column++)
            for (size_t row = first; row < end; row++)
                y[column * y_stride + row] = x[row * x_stride + column];
    }
}

struct bored_softmax bored_softmax(int level, float scale, size_t count, float *x) {
    typedef float quad __attribute__((ext_vector_type(4), aligned(4)));
    bored_scale(scale, count, x);
    quad tops = x[0];
    size_t i = 0;
    for (; i + 4 <= count; i += 4) tops = *(quad *)(x + i) > tops ? *(quad *)(x + i) : tops;
    float highest = x[0];
    for (int lane = 0; lane < 4; lane++) highest = tops[lane] > highest ? tops[lane] : highest;
    for (; i < count; i++) highest = x[i] > highest ? x[i] : highest;
    // The floor keeps later products clear of subnormals, which are very slow on Intel CPUs.
    for (i = 0; i < count; i++) {
        float distance = x[i] - highest;
        x[i] = distance < -40.0f ? -40.0f : distance;
    }
    bored_exponential(level, x, count, x);
    float sum = sum_of_products(x, NULL, count);
    bored_scale(1.0f / sum, count, x);
    return (struct bored_softmax){highest, sum};
}

void bored_softmax_gradient(const float *weights, float scale, size_t count, float *gradient) {
    float mean = sum_of_products(weights, gradient, count);
    for (size_t i = 0; i < count; i++) gradient[i] = (weights[i] * (gradient[i] - mean)) * scale;
}

void bored_rms_norm_gradient(
    const float *x, const float *weight, float epsilon, size_t width, float *gradient) {
    float variance = sum_of_products(x, x, width) / (float)width + epsilon;
    float scale = 1.0f / __builtin_elementwise_sqrt(variance);
    for (size_t i = 0; i < width; i++) gradient[i] = gradient[i] * weight[i];
    float along = (sum_of_products(x, gradient, width) / (float)width) / variance;
    for (size_t i = 0; i < width; i++) gradient[i] = (gradient[i] - x[i] * along) * scale;
}

void bored_swiglu_gradient(int level, const float *gradient, size_t count, float *gate, float *up) {
    enum { TOGETHER = 256 };
    float sigmoids[TOGETHER];
    for (size_t first = 0; first < count; first += TOGETHER) {
        size_t part = count - first < TOGETHER ? count - first : TOGETHER;
        bored_activate(level, BORED_SIGMOID, gate + first, NULL, part, sigmoids);
        for (size_t i = first; i < first + part; i++) {
            float sigmoid = sigmoids[i - first], silu = gate[i] * sigmoid;
            gate[i] = (gradient[i] * up[i]) * (sigmoid + silu * (1.0f - sigmoid));
            up[i] = gradient[i] * silu;
        }
    }
}

void bored_geglu_gradient(int level, const float *gradient, size_t count, float *gate, float *up) {
    enum { TOGETHER = 256 };
    float inner[TOGETHER], sigmoids[TOGETHER];
    for (size_t first = 0; first < count; first += TOGETHER) {
        size_t part = count - first < TOGETHER ? count - first : TOGETHER;
        for (size_t i = 0; i < part; i++) {
            float x = gate[first + i], u = x * ((x * x) * -BORED_GELU_3 - BORED_GELU_1);
            // The same floor as in the softmax.
            inner[i] = u < -40.0f ? -40.0f : u;
        }
        bored_activate(level, BORED_SIGMOID, inner, NULL, part, sigmoids);
        for (size_t i = first; i < first + part; i++) {
            float sigmoid = sigmoids[i - first], gelu = gate[i] * sigmoid;
            float slope = (gate[i] * gate[i]) * (3.0f * -BORED_GELU_3) - BORED_GELU_1;
            gate[i] = (gradient[i] * up[i]) * (sigmoid + (gelu * (1.0f - sigmoid)) * slope);
            up[i] = gradient[i] * gelu;
        }
    }
}

void bored_soft_cap_gradient(const float *y, float cap, size_t count, float *gradient) {
    for (size_t i = 0; i < count; i++) {
        float share = y[i] / cap;
        gradient[i] = gradient[i] * (1.0f - share * share);
    }
}

// MARK: gradients in transit

_Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "bfloat16 is stored in host order");
typedef uint16_t loose_bf16 __attribute__((aligned(1), may_alias));

int bored_bf16_from_float(const float *x, size_t count, uint8_t *y) {
    int overflows = 0;
    for (size_t i = 0; i < count; i++) {
        uint32_t bits = bored_bits_of_float(x[i]);
        uint32_t magnitude = ((bits & 0x7FFFFFFFu) + 0x7FFFu + (bits >> 16 & 1)) >> 16;
        overflows |= magnitude >= BORED_INFINITY_BITS >> 16;
        ((loose_bf16 *)y)[i] = (uint16_t)(magnitude ? magnitude | (bits >> 16 & 0x8000u) : 0);
    }
    return !overflows;
}

int bored_bf16_is_finite(const uint8_t *x, size_t count) {
    enum { EXPONENT = BORED_INFINITY_BITS >> 16 };
    uint16_t overflows = 0;
    for (size_t i = 0; i < count; i++)
        overflows |= (((const loose_bf16 *)x)[i] & EXPONENT) == EXPONENT;
    return !overflows;
}

void bored_add_bf16(const uint8_t *x, size_t count, float *y) {
    for (size_t i = 0; i < count; i++)
        y[i] = y[i] + bored_float_of_bits((uint32_t)((const loose_bf16 *)x)[i] << 16);
}

// MARK: the optimizer

double bored_sum_of_squares(const float *x, size_t count) {
    double lanes[BORED_LANES] = {0}, sum = 0;
    size_t i = 0;
    for (; i + BORED_LANES <= count; i += BORED_LANES)
        for (size_t lane = 0; lane < BORED_LANES; lane++)
            lanes[lane] = lanes[lane] + (double)x[i + lane] * (double)x[i + lane];
    for (size_t lane = 0; i < count; i++, lane++)
        lanes[lane] = lanes[lane] + (double)x[i] * (double)x[i];
    for (size_t lane = 0; lane < BORED_LANES; lane++) sum = sum + lanes[lane];
    return sum;
}

void bored_adam_update(
    struct bored_adam adam, const float *gradient, size_t count, float *first_moment,
    float *second_moment, float *parameters) {
    for (size_t i = 0; i < count; i++) {
        float g = gradient[i] * adam.gradient_scale;
        float m = first_moment[i] * adam.beta1 + g * (1.0f - adam.beta1);
        float v = second_moment[i] * adam.beta2 + (g * g) * (1.0f - adam.beta2);
        float spread = __builtin_elementwise_sqrt(v) / adam.correction + adam.epsilon;
        first_moment[i] = m, second_moment[i] = v;
        parameters[i] = parameters[i] * adam.decay - (m / spread) * adam.step_size;
    }
}
