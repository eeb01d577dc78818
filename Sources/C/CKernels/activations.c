// Rounds the residual stream to a request's activation format (docs/specs/arithmetic.md).
// Every operation is exact or rounded once, so the same C serves all SIMD targets.
#include <string.h>

#include "kernels.h"

/// 2^127. At or above this magnitude, 127 times a block's scale could overflow.
#define LARGEST_BITS 0x7F000000u

static uint32_t bits_of_number(float x) {
    uint32_t bits;
    memcpy(&bits, &x, sizeof bits);
    return bits;
}

static float number_of_bits(uint32_t bits) {
    float x;
    memcpy(&x, &bits, sizeof x);
    return x;
}

/// Rounds to the nearest bfloat16, ties to even.
static float nearest_bf16(float x) {
    uint32_t bits = bits_of_number(x);
    uint32_t rounded = (bits + 0x7FFFu + (bits >> 16 & 1)) & 0xFFFF0000u;
    return number_of_bits((bits & 0x7FFFFFFFu) > BORED_INFINITY_BITS ? BORED_NAN_BITS : rounded);
}

void bored_round_bf16(size_t count, float *x) {
    for (size_t i = 0; i < count; i++) x[i] = nearest_bf16(x[i]);
}

static void round_block(size_t count, float *x) {
    uint32_t top = 0;
    for (size_t i = 0; i < count; i++) {
        uint32_t magnitude = bits_of_number(x[i]) & 0x7FFFFFFFu;
        top = magnitude > top ? magnitude : top;
    }
    if (top >= LARGEST_BITS || top < BORED_SMALLEST_BITS) {
        float all = number_of_bits(top >= LARGEST_BITS ? BORED_NAN_BITS : 0);
        for (size_t i = 0; i < count; i++) x[i] = all;
        return;
    }
    // The scale is within 2^-8 of top / 127, so the largest magnitude maps to exactly 127.
    float scale = nearest_bf16(number_of_bits(top) / 127.0f);
    for (size_t i = 0; i < count; i++) {
        // Adding 1.5 * 2^23 rounds to an integer, ties to even, and turns -0 into +0.
        float whole = (x[i] / scale + 12582912.0f) - 12582912.0f;
        x[i] = whole * scale;
    }
}

void bored_round_q8(size_t count, float *x) {
    for (size_t first = 0; first < count; first += BORED_GROUP)
        round_block(count - first < BORED_GROUP ? count - first : BORED_GROUP, x + first);
}
