// The scalar reference implementation of exact-1. Every SIMD target is tested against it.
#include "formats.h"

/// Exact conversion. The multiplication normalizes subnormals; infinities and NaN are preserved.
static float float_from_half(uint16_t half) {
    uint32_t magnitude = half & 0x7FFFu;
    uint32_t sign = (uint32_t)(half & 0x8000u) << 16;
    if (magnitude > 0x7C00u) return bored_float_of_bits(0x7FC00000u);
    if (magnitude == 0x7C00u) return bored_float_of_bits(sign | 0x7F800000u);
    float scaled = bored_float_of_bits(magnitude << 13) * 0x1p112f;
    return bored_float_of_bits(sign | bored_bits_of_float(scaled));
}

/// Round to nearest, ties to even. Every NaN becomes 0x7E00.
static uint16_t half_from_float(float value) {
    uint32_t bits = bored_bits_of_float(value);
    uint16_t sign = (uint16_t)(bits >> 16 & 0x8000u);
    uint32_t magnitude = bits & 0x7FFFFFFFu;
    if (magnitude > 0x7F800000u) return 0x7E00u;
    if (magnitude >= 0x477FF000u) return sign | 0x7C00u;
    if (magnitude < 0x38800000u) {
        // Adding 0.5 leaves the Float16 subnormal, rounded to even, in the low mantissa bits.
        float shifted = bored_float_of_bits(magnitude) + 0.5f;
        return sign | (uint16_t)(bored_bits_of_float(shifted) - 0x3F000000u);
    }
    uint32_t odd = magnitude >> 13 & 1u;
    return sign | (uint16_t)((magnitude - 0x38000000u + 0xFFFu + odd) >> 13);
}

static float exponential(float x) {
    x = BORED_EXP_HIGHEST < x ? BORED_EXP_HIGHEST : x;
    x = BORED_EXP_LOWEST > x ? BORED_EXP_LOWEST : x;
    float shifted = __builtin_fmaf(x, BORED_LOG2_E, BORED_ROUNDING);
    float n = shifted - BORED_ROUNDING;
    float r = __builtin_fmaf(-n, BORED_LN2_HIGH, x);
    r = __builtin_fmaf(-n, BORED_LN2_LOW, r);
    float p = BORED_EXP_6;
    p = __builtin_fmaf(p, r, BORED_EXP_5);
    p = __builtin_fmaf(p, r, BORED_EXP_4);
    p = __builtin_fmaf(p, r, BORED_EXP_3);
    p = __builtin_fmaf(p, r, BORED_EXP_2);
    p = __builtin_fmaf(p, r, 1.0f);
    p = __builtin_fmaf(p, r, 1.0f);
    // Scale in two steps, so that a subnormal result is rounded only once, in the second step.
    int32_t exponent = (int32_t)(bored_bits_of_float(shifted) - 0x4B400000u);
    int32_t first = exponent >> 1, second = exponent - first;
    p = p * bored_float_of_bits((uint32_t)(first + 127) << 23);
    return p * bored_float_of_bits((uint32_t)(second + 127) << 23);
}

static float silu(float x) { return x / (1.0f + exponential(-x)); }

static float gelu_tanh(float x) {
    float factor = __builtin_fmaf(x * x, BORED_GELU_3, BORED_GELU_1);
    return x / (1.0f + exponential(x * factor));
}

static float gelu_erf(float x) {
    static const float terms[8] = {
        BORED_ERF_7, BORED_ERF_6, BORED_ERF_5, BORED_ERF_4,
        BORED_ERF_3, BORED_ERF_2, BORED_ERF_1, BORED_ERF_0,
    };
    float z = __builtin_fabsf(x) * BORED_ROOT_HALF;
    float t = 1.0f / __builtin_fmaf(z, BORED_ERF_STEP, 1.0f);
    float p = BORED_ERF_8;
    for (int i = 0; i < 8; i++) p = __builtin_fmaf(p, t, terms[i]);
    float below = (0.5f * (p * t)) * exponential(-(z * z));
    return x * (x < 0.0f ? below : 1.0f - below);
}

static float clamped_silu(float x) {
    x = BORED_CLAMP < x ? BORED_CLAMP : x;
    return x / (1.0f + exponential(x * -BORED_STEEPNESS));
}

static float clamped_factor(float x) {
    x = BORED_CLAMP < x ? BORED_CLAMP : x;
    return (-BORED_CLAMP > x ? -BORED_CLAMP : x) + 1.0f;
}

static float soft_cap(float x, float cap) {
    float share = x / cap;
    float e = exponential(-2.0f * __builtin_fabsf(share));
    return __builtin_copysignf((1.0f - e) / (1.0f + e), share) * cap;
}

/// Accumulates 32 outputs in input order: sums[lane] = x[i] * weights[i][lane] + sums[lane].
static void chain(const uint16_t *weights, const float *x, size_t count, float *sums) {
    for (size_t i = 0; i < count; i++)
        for (size_t lane = 0; lane < BORED_WIDTH; lane++)
            sums[lane] = __builtin_fmaf(
                x[i], float_from_half(weights[i * BORED_WIDTH + lane]), sums[lane]);
}

/// Like `chain`, for an FP8 panel.
static void chain_f8(const uint8_t *panel, const float *x, size_t count, float *sums) {
    for (size_t i = 0; i < count; i++) {
        uint16_t weights[BORED_WIDTH];
        for (size_t lane = 0; lane < BORED_WIDTH; lane++)
            weights[lane] = bored_read_half(BORED_F8_E4M3, panel, i, lane);
        chain(weights, x + i, 1, sums);
    }
}

static void multiply(const struct bored_product *p) {
    for (size_t panel = p->panel_begin; panel < p->panel_end; panel++) {
        size_t first = panel * BORED_WIDTH;
        size_t left = p->output_count - first, count = left < BORED_WIDTH ? left : BORED_WIDTH;
        for (size_t row = 0; row < p->row_count; row++) {
            float sums[BORED_WIDTH] = {0};
            const uint8_t *weights = p->panels + panel * p->panel_stride;
            const float *x = p->x + row * p->x_stride;
            if (p->format == BORED_F8_E4M3) chain_f8(weights, x, p->input_count, sums);
            else chain((const uint16_t *)weights, x, p->input_count, sums);
            memcpy(p->y + row * p->y_stride + first, sums, count * sizeof(float));
        }
    }
}

static void quantize(const float *x, size_t count, struct bored_input_group *groups) {
    for (size_t g = 0; g < count / GROUP; g++) {
        const float *from = x + g * GROUP;
        struct bored_input_group *to = groups + g;
        uint32_t largest = 0;
        for (size_t i = 0; i < GROUP; i++) {
            uint32_t magnitude = bored_bits_of_float(from[i]) & 0x7FFFFFFFu;
            if (magnitude > largest) largest = magnitude;
        }
        memset(to, 0, sizeof *to);
        if (largest < BORED_SMALLEST_BITS) continue;
        if (largest >= BORED_INFINITY_BITS) {
            to->scale = to->weighted = bored_float_of_bits(BORED_NAN_BITS);
            continue;
        }
        float highest = bored_float_of_bits(largest), factor = 127.0f / highest;
        for (size_t i = 0; i < GROUP; i++) {
            // Adding 1.5 * 2^23 rounds to an integer, ties to even.
            float rounded = (from[i] * factor + BORED_ROUNDING) - BORED_ROUNDING;
            to->quants[i] = (int8_t)rounded;
            to->minus_all -= (int8_t)rounded;
            if (i < GROUP / 2) to->minus_first -= (int8_t)rounded;
        }
        to->scale = highest / 127.0f;
        to->weighted = (float)-to->minus_all * to->scale;
    }
}

/// Adds one group of inputs to the accumulator of one output.
static float chain_group(
    int format, const struct bored_group *weights, const struct bored_input_group *x, float sum) {
    const int traits = bored_formats[format].traits, parts = parts_of_group(traits);
    for (int part = 0; part < parts; part++) {
        int32_t dot = 0, total = 0;
        for (int i = part * GROUP / parts; i < (part + 1) * GROUP / parts; i++) {
            dot += weights->quants[i] * x->quants[i];
            total += x->quants[i];
        }
        sum = __builtin_fmaf((float)dot, weights->scales[part] * x->scale, sum);
        if (traits & BORED_MINIMUMS)
            sum = __builtin_fmaf(-weights->minimums[part], (float)total * x->scale, sum);
    }
    return sum;
}

static void multiply_quantized(const struct bored_product *p) {
    for (size_t output = p->panel_begin * BORED_WIDTH;
         output < p->panel_end * BORED_WIDTH && output < p->output_count; output++) {
        const uint8_t *panel = p->panels + output / BORED_WIDTH * p->panel_stride;
        for (size_t row = 0; row < p->row_count; row++) p->y[row * p->y_stride + output] = 0;
        for (size_t index = 0; index < p->input_count / GROUP; index++) {
            struct bored_group weights;
            bored_read_group(p->format, panel, index, output % BORED_WIDTH, &weights);
            for (size_t row = 0; row < p->row_count; row++) {
                float *sum = p->y + row * p->y_stride + output;
                *sum = chain_group(
                    p->format, &weights, p->groups + row * p->group_stride + index, *sum);
            }
        }
    }
}

/// Unnormalized softmax: replaces the scores `begin ..< end` with exp(score - max). Returns the
/// denominator, including the attention sink if there is one. `index` is the scores' row *
/// group_count + head.
static float soften(
    const struct bored_attention *a, size_t index, float *scores, size_t padded, size_t begin,
    size_t end) {
    for (size_t i = padded; i < begin; i++) scores[i] = 0;
    const float *sink = a->sinks ? a->sinks + index % a->group_count : NULL;
    for (size_t i = begin; i < end; i++) {
        scores[i] = scores[i] * a->scale;
        if (a->cap) scores[i] = soft_cap(scores[i], a->cap);
    }
    if (a->biases) bored_add_biases(a, index, scores, begin, end);
    float highest = -__builtin_inff();
    for (size_t i = begin; i < end; i++)
        if (scores[i] > highest) highest = scores[i];
    float lanes[BORED_LANES] = {0};
    for (size_t i = begin; i < end; i++) {
        scores[i] = exponential(scores[i] - highest);
        lanes[i % BORED_LANES] = lanes[i % BORED_LANES] + scores[i];
    }
    float sum = bored_sum_lanes(lanes);
    return sink ? sum + exponential(*sink - highest) : sum;
}

static void rows_by_panel(
    size_t rows, const uint16_t *weights, size_t count, const float *x, size_t x_stride, float *y,
    size_t y_stride, int resume) {
    for (size_t row = 0; row < rows; row++) {
        if (!resume) memset(y + row * y_stride, 0, BORED_WIDTH * sizeof(float));
        chain(weights, x + row * x_stride, count, y + row * y_stride);
    }
}

static void sum_values(const struct bored_value_sum *s) {
    for (size_t row = 0; row < s->row_count; row++)
        for (size_t g = 0; g < s->group_count; g++) {
            const struct bored_input_group *x = s->weights + row * s->weight_stride + g;
            const int8_t *values = (const int8_t *)s->values + g * QUADS * WORDS;
            for (size_t lane = 0; lane < BORED_WIDTH; lane++) {
                int32_t dot = 0;
                for (size_t i = 0; i < GROUP; i++)
                    dot += x->quants[i] * values[i / QUAD * WORDS + lane * QUAD + i % QUAD];
                float *y = s->y + row * s->y_stride + lane;
                *y = __builtin_fmaf((float)dot, x->scale, *y);
            }
        }
}

static void rms_norm(
    const float *x, const float *weight, float epsilon, size_t width, float *y) {
    float lanes[BORED_LANES] = {0};
    for (size_t i = 0; i < width; i++)
        lanes[i % BORED_LANES] = __builtin_fmaf(x[i], x[i], lanes[i % BORED_LANES]);
    float mean = bored_sum_lanes(lanes) / (float)width;
    float scale = 1.0f / __builtin_elementwise_sqrt(mean + epsilon);
    for (size_t i = 0; i < width; i++) y[i] = (x[i] * scale) * weight[i];
}

static void layer_norm(
    const float *x, const float *weight, const float *bias, float epsilon, size_t width,
    float *y) {
    float lanes[BORED_LANES] = {0}, squares[BORED_LANES] = {0};
    for (size_t i = 0; i < width; i++) lanes[i % BORED_LANES] = lanes[i % BORED_LANES] + x[i];
    float mean = bored_sum_lanes(lanes) / (float)width;
    for (size_t i = 0; i < width; i++) {
        float distance = x[i] - mean;
        squares[i % BORED_LANES] =
            __builtin_fmaf(distance, distance, squares[i % BORED_LANES]);
    }
    float variance = bored_sum_lanes(squares) / (float)width;
    float scale = 1.0f / __builtin_elementwise_sqrt(variance + epsilon);
    for (size_t i = 0; i < width; i++)
        y[i] = __builtin_fmaf((x[i] - mean) * scale, weight[i], bias[i]);
}

static void exponential_all(const float *x, size_t count, float *y) {
    for (size_t i = 0; i < count; i++) y[i] = exponential(x[i]);
}

static void activate(
    int function, const float *x, const float *factors, size_t count, float *y) {
    for (size_t i = 0; i < count; i++) {
        float value = function == BORED_SILU ? silu(x[i])
            : function == BORED_GELU_TANH    ? gelu_tanh(x[i])
            : function == BORED_GELU_ERF     ? gelu_erf(x[i])
            : function == BORED_SIGMOID      ? 1.0f / (1.0f + exponential(-x[i]))
            : function == BORED_SQUARED_RELU ? (x[i] < 0 ? 0 : x[i] * x[i])
                                             : clamped_silu(x[i]);
        float factor = factors ? factors[i] : 1.0f;
        if (factors && function == BORED_CLAMPED_SILU) factor = clamped_factor(factor);
        y[i] = factors ? value * factor : value;
    }
}

static void soft_cap_all(const float *x, float cap, size_t count, float *y) {
    for (size_t i = 0; i < count; i++) y[i] = soft_cap(x[i], cap);
}

static void half_from_float_all(const float *x, size_t count, uint16_t *y) {
    for (size_t i = 0; i < count; i++) y[i] = half_from_float(x[i]);
}

static void float_from_half_all(const uint16_t *x, size_t count, float *y) {
    for (size_t i = 0; i < count; i++) y[i] = float_from_half(x[i]);
}

static uint64_t read_probe(const void *bytes, size_t byte_count) {
    const uint64_t *words = bytes;
    uint64_t mixed = 0;
    for (size_t i = 0; i < byte_count / 8; i++) mixed ^= words[i];
    return mixed;
}

static size_t multiply_probe(int is_quantized, size_t rounds, int32_t *result) {
    enum { SUMS = 8, STEPS = 256 };
    float sums[SUMS] = {0}, weight = (float)*result;
    int32_t dots[SUMS] = {0};
    for (size_t step = 0; step < rounds * STEPS; step++)
        for (int i = 0; i < SUMS; i++) {
            if (is_quantized)
                dots[i] += ((int32_t)step & 63) * (*result & 63);
            else
                sums[i] = __builtin_fmaf(sums[i], weight, (float)step);
        }
    for (int i = 0; i < SUMS; i++) *result ^= dots[i] ^ (int32_t)sums[i];
    return rounds * STEPS * SUMS;
}

static void delta(const struct bored_delta *d) {
    for (size_t row = 0; row < d->row_count; row++) {
        const float *before = row ? d->after : d->before;
        const float *key = d->keys + row * d->stride, *query = d->queries + row * d->stride;
        const float *decays = d->decays + row * d->rate_stride;
        float rate = d->rates[row * d->rate_stride];
        for (size_t column = 0; column < d->size; column++) {
            float sum = 0, result = 0;
            for (size_t i = 0; i < d->size; i++)
                sum = __builtin_fmaf(
                    before[i * d->size + column] * decays[i * d->decay_step], key[i], sum);
            float change = (d->values[row * d->stride + column] - sum) * rate;
            for (size_t i = 0; i < d->size; i++) {
                size_t place = i * d->size + column;
                float state =
                    __builtin_fmaf(key[i], change, before[place] * decays[i * d->decay_step]);
                d->after[place] = state;
                result = __builtin_fmaf(state, query[i], result);
            }
            d->output[row * d->output_stride + column] = result;
        }
    }
}

static void scan(const struct bored_scan *s) {
    for (size_t row = 0; row < s->row_count; row++) {
        const float *before = row ? s->after : s->before;
        const float *writes = s->writes + row * s->stride, *reads = s->reads + row * s->stride;
        float decay = s->decays[row * s->rate_stride], step = s->steps[row * s->rate_stride];
        for (size_t column = 0; column < s->size; column++) {
            float input = s->inputs[row * s->stride + column], result = 0;
            for (size_t i = 0; i < s->state_size; i++) {
                size_t place = i * s->size + column;
                s->after[place] = __builtin_fmaf(writes[i], input * step, before[place] * decay);
                result = __builtin_fmaf(s->after[place], reads[i], result);
            }
            s->output[row * s->output_stride + column] = __builtin_fmaf(input, s->skip, result);
        }
    }
}

static void convolve(const struct bored_convolution *c) {
    // Iterate backward, because each row needs the original values of earlier rows.
    for (size_t row = c->row_count; row-- > 0;)
        for (size_t i = c->begin; i < c->end; i++) {
            float sum = 0;
            for (size_t tap = 0; tap < c->tap_count; tap++)
                sum = __builtin_fmaf(
                    bored_convolved(c, row, tap)[i], c->weights[tap * c->width + i], sum);
            c->x[row * c->stride + i] = sum;
        }
}

static void multiply_floats(const struct bored_float_product *p) {
    for (size_t row = 0; row < p->row_count; row++) {
        float *y = p->y + row * p->y_stride;
        if (!p->accumulates) memset(y, 0, p->output_count * sizeof(float));
        for (size_t i = 0; i < p->input_count; i++) {
            const float x = p->x[row * p->x_stride + i * p->x_step], *w = p->w + i * p->w_stride;
            for (size_t o = 0; o < p->output_count; o++) y[o] = __builtin_fmaf(x, w[o], y[o]);
        }
    }
}

static void unpack_panel(
    int format, const uint8_t *panel, size_t first, size_t count, float *y, size_t stride) {
    panel += bored_panel_bytes(format, first);
    for (size_t lane = 0; lane < BORED_WIDTH; lane++)
        bored_unpack_row(format, panel, count, lane, y + lane * stride);
}

const struct bored_kernels bored_scalar_kernels = {
    multiply, multiply_quantized, quantize, rows_by_panel, rms_norm, layer_norm, exponential_all,
    activate, soft_cap_all, half_from_float_all, float_from_half_all, read_probe,
    multiply_probe, delta, scan, convolve, multiply_floats, unpack_panel, soften, sum_values,
};
