// The fast Walsh-Hadamard transform. It only adds and subtracts in a fixed order, so one version
// serves every SIMD target.
#include "kernels.h"

typedef float four __attribute__((ext_vector_type(4), aligned(4)));

static void multiply_each(float *restrict x, const float *restrict factors, size_t count) {
    for (size_t i = 0; i < count; i++) x[i] = x[i] * factors[i];
}

/// Does the steps of distance 1 and 2. A change of sign is exact, so a + -b equals a - b.
static four within(four v) {
    v = v.xxzz + v.yyww * (four){1, -1, 1, -1};
    return v.xyxy + v.zwzw * (four){1, 1, -1, -1};
}

void bored_hadamard(float *x, const float *factors, size_t count, int is_inverse) {
    if (!is_inverse) multiply_each(x, factors, count);
    four *v = (four *)x;
    size_t distance = 1, total = count / 4;
    for (size_t i = 0; i < total; i++) v[i] = within(v[i]);
    // Two steps at a time halve the loads and stores.
    for (; 4 * distance <= total; distance *= 4)
        for (four *run = v; run < v + total; run += 4 * distance)
            for (four *p = run; p < run + distance; p++) {
                four a = p[0] + p[distance], b = p[0] - p[distance];
                four c = p[2 * distance] + p[3 * distance], d = p[2 * distance] - p[3 * distance];
                p[0] = a + c, p[distance] = b + d, p[2 * distance] = a - c, p[3 * distance] = b - d;
            }
    if (distance < total)
        for (four *p = v; p < v + distance; p++) {
            four sum = p[0] + p[distance];
            p[distance] = p[0] - p[distance], p[0] = sum;
        }
    if (is_inverse) multiply_each(x, factors, count);
}
