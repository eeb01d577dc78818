#pragma once
/// Kernels for balanced hyper-connections (model-format.md, "Hyper-connections"). They work on one
/// token, whose residual stream is `count` streams of `width` elements.
#include <stddef.h>

/// Turns a connection's (2 + count) * count projections into its weights, in place: `count` to read
/// the streams, `count` to add a result to them, and a doubly stochastic matrix that mixes them.
/// `scales` has a factor for each of the three. Only the first are computed if `rounds` is 0.
void bored_balance_streams(
    int level, float *weights, const float *biases, const float *scales, size_t count,
    size_t rounds, float epsilon);

/// y = the sum of the streams of x, each multiplied by `weights[stream * step]`.
void bored_weigh_streams(
    const float *x, const float *weights, size_t step, size_t count, size_t width, float *y);
