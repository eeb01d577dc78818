// Balanced hyper-connections. Only the exponentials depend on the SIMD target.
#include "kernels.h"

/// Divides `count` elements, `step` apart, by their sum plus `epsilon`.
static void normalize(float *x, size_t step, size_t count, float epsilon) {
    float sum = 0;
    for (size_t i = 0; i < count; i++) sum = sum + x[i * step];
    for (size_t i = 0; i < count; i++) x[i * step] = x[i * step] / (sum + epsilon);
}

/// Starts with the softmax of each row, then normalizes columns and rows in turn (Sinkhorn and
/// Knopp 1967).
static void balance(int level, float *matrix, size_t count, size_t rounds, float epsilon) {
    for (float *row = matrix; row < matrix + count * count; row += count) {
        float highest = row[0];
        for (size_t i = 1; i < count; i++) highest = row[i] > highest ? row[i] : highest;
        for (size_t i = 0; i < count; i++) row[i] = row[i] - highest;
        bored_exponential(level, row, count, row);
        normalize(row, 1, count, 0);
        for (size_t i = 0; i < count; i++) row[i] = row[i] + epsilon;
    }
    for (size_t round = 0; round < rounds; round++) {
        for (size_t i = 0; i < count && round; i++)
            normalize(matrix + i * count, 1, count, epsilon);
        for (size_t i = 0; i < count; i++) normalize(matrix + i, count, count, epsilon);
    }
}

void bored_balance_streams(
    int level, float *weights, const float *biases, const float *scales, size_t count,
    size_t rounds, float epsilon) {
    for (size_t i = 0; i < (rounds ? 2 + count : 1) * count; i++)
        weights[i] = weights[i] * scales[i < 2 * count ? i / count : 2] + biases[i];
    bored_activate(level, BORED_SIGMOID, weights, NULL, (rounds ? 2 : 1) * count, weights);
    for (size_t i = 0; i < count; i++) weights[i] = weights[i] + epsilon;
    if (!rounds) return;
    bored_scale(2, count, weights + count);
    balance(level, weights + 2 * count, count, rounds, epsilon);
}

void bored_weigh_streams(
    const float *x, const float *weights, size_t step, size_t count, size_t width, float *y) {
    memset(y, 0, width * sizeof *y);
    for (size_t stream = 0; stream < count; stream++)
        bored_add_scaled(x + stream * width, weights[stream * step], width, y);
}
