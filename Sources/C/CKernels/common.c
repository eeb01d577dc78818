// Simple IEEE 754 operations, which all SIMD targets share.
#include <string.h>

#include "kernels.h"

void bored_add(const float *x, size_t count, float *y) {
    for (size_t i = 0; i < count; i++) y[i] = y[i] + x[i];
}

void bored_sum(const float *x, const float *y, size_t count, float *z) {
    for (size_t i = 0; i < count; i++) z[i] = x[i] + y[i];
}

void bored_add_scaled(const float *x, float factor, size_t count, float *y) {
    for (size_t i = 0; i < count; i++) y[i] = y[i] + x[i] * factor;
}

float bored_dot(const float *x, const float *y, size_t count) {
    float lanes[BORED_LANES] = {0};
    for (size_t i = 0; i < count; i++)
        lanes[i % BORED_LANES] = lanes[i % BORED_LANES] + x[i] * y[i];
    return bored_sum_lanes(lanes);
}

void bored_pack_groups(const struct bored_input_group *groups, size_t count, void *bytes) {
    for (size_t g = 0; g < count / BORED_GROUP; g++)
        memcpy((uint8_t *)bytes + g * BORED_PACKED_GROUP, groups + g, BORED_PACKED_GROUP);
}

void bored_unpack_groups(const void *bytes, size_t count, struct bored_input_group *groups) {
    for (size_t g = 0; g < count / BORED_GROUP; g++) {
        struct bored_input_group *to = groups + g;
        memcpy(to, (const uint8_t *)bytes + g * BORED_PACKED_GROUP, BORED_PACKED_GROUP);
        int32_t first = 0, second = 0;
        for (size_t i = 0; i < BORED_GROUP / 2; i++) {
            first += to->quants[i];
            second += to->quants[BORED_GROUP / 2 + i];
        }
        to->minus_first = -first;
        to->minus_all = -first - second;
        to->weighted = (float)(first + second) * to->scale;
    }
}

void bored_pack_rounded(int level, const float *x, void *bytes) {
    struct bored_input_group group;
    bored_quantize(level, x, BORED_GROUP, &group);
    uint32_t largest = 0;
    for (size_t i = 0; i < BORED_GROUP; i++) {
        uint32_t magnitude = bored_bits_of_float(x[i]) & 0x7FFFFFFFu;
        if (magnitude > largest) largest = magnitude;
    }
    if (largest < BORED_SMALLEST_BITS) largest = 0;
    if (largest >= BORED_INFINITY_BITS) largest = BORED_NAN_BITS;
    memcpy(bytes, group.quants, BORED_GROUP);
    memcpy((uint8_t *)bytes + BORED_GROUP, &largest, sizeof largest);
}

void bored_unpack_rounded(const void *bytes, float *x) {
    const int8_t *quants = bytes;
    float highest;
    memcpy(&highest, quants + BORED_GROUP, sizeof highest);
    // 127 times the scale need not be the largest magnitude again.
    for (size_t i = 0; i < BORED_GROUP; i++)
        x[i] = quants[i] == 127    ? highest
               : quants[i] == -127 ? -highest
                                   : (float)quants[i] * (highest / 127.0f);
}

void bored_quantize_rest(
    const float *x, const struct bored_input_group *groups, size_t count, float *y) {
    for (size_t first = 0; first < count; first += BORED_GROUP, groups++)
        for (size_t i = 0; i < BORED_GROUP; i++)
            y[first + i] = x[first + i] - (float)groups->quants[i] * groups->scale;
}

void bored_split_half(int level, const float *x, size_t count, float *y, float *rest) {
    uint16_t halves[BORED_WIDTH];
    for (size_t first = 0; first < count; first += BORED_WIDTH) {
        size_t part = count - first < BORED_WIDTH ? count - first : BORED_WIDTH;
        bored_half_from_float(level, x + first, part, halves);
        bored_float_from_half(level, halves, part, y + first);
        for (size_t i = first; i < first + part; i++) rest[i] = x[i] - y[i];
    }
}

void bored_clamp(float lowest, float highest, size_t count, float *x) {
    for (size_t i = 0; i < count; i++) {
        float capped = highest < x[i] ? highest : x[i];
        x[i] = lowest > capped ? lowest : capped;
    }
}

void bored_scale(float factor, size_t count, float *x) {
    for (size_t i = 0; i < count; i++) x[i] = x[i] * factor;
}

void bored_rotate_neighbours(float *head, const float *table, size_t pair_count) {
    for (size_t i = 0; i < pair_count; i++) {
        float cosine = table[2 * i], sine = table[2 * i + 1];
        float a = head[2 * i], b = head[2 * i + 1];
        head[2 * i] = a * cosine - b * sine;
        head[2 * i + 1] = a * sine + b * cosine;
    }
}

void bored_rotate_back(float *head, const float *table, size_t pair_count) {
    for (size_t i = 0; i < pair_count; i++) {
        const float back[2] = {table[2 * i], -table[2 * i + 1]};
        bored_rotate_neighbours(head + 2 * i, back, 1);
    }
}

void bored_rotate_halves(float *head, const float *table, size_t pair_count) {
    for (size_t i = 0; i < pair_count; i++) {
        float cosine = table[2 * i], sine = table[2 * i + 1];
        float a = head[i], b = head[i + pair_count];
        head[i] = a * cosine - b * sine;
        head[i + pair_count] = a * sine + b * cosine;
    }
}
