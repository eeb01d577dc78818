// Usage: compare-levels LEVEL. Runs every kernel of one SIMD target on fixed inputs, and prints the
// target's name and a digest of all output bits. LEVEL is a name, or "detected" for the CPU's best.
#include "CKernels.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static uint64_t state;

static uint64_t next(void) {
    uint64_t mixed = state += 0x9E3779B97F4A7C15u;
    mixed = (mixed ^ mixed >> 30) * 0xBF58476D1CE4E5B9u;
    mixed = (mixed ^ mixed >> 27) * 0x94D049BB133111EBu;
    return mixed ^ mixed >> 31;
}

static float *numbers(size_t count) {
    float *all = bored_allocate(count * sizeof(float));
    for (size_t i = 0; i < count; i++)
        all[i] = (float)((int64_t)(next() % 2000001) - 1000000) / 500000.0f;
    return all;
}

static uint64_t digest;

static void absorb(const void *bytes, size_t count) {
    const unsigned char *cursor = bytes;
    for (size_t i = 0; i < count; i++) digest = (digest ^ cursor[i]) * 0x100000001B3u;
}

/// In one to three streams, and what they leave.
static void multiply(int level, struct bored_product *p) {
    size_t end = p->panel_end, streams = 1 + next() % 3;
    size_t distance = p->output_count / 32 / streams;
    p->stream_count = streams;
    p->stream_distance = distance;
    p->panel_end = distance;
    bored_multiply(level, p);
    p->stream_count = 1;
    p->panel_begin = streams * distance;
    p->panel_end = end;
    bored_multiply(level, p);
}

static void unpack(int level, int format, const uint8_t *panel, size_t count) {
    size_t stride = (count + 31) / 32 * 32;
    float *y = bored_allocate(32 * stride * 4);
    bored_unpack_panel(level, format, panel, 0, count, y, stride);
    for (size_t row = 0; row < 32; row++) absorb(y + row * stride, count * 4);
    bored_free(y, 32 * stride * 4);
}

static void products(int level) {
    for (int round = 0; round < 40; round++) {
        size_t n = 1 + next() % 200, k = 1 + next() % 400, rows = 1 + next() % 15;
        size_t panels = (n + 31) / 32, count = panels * 32 * k;
        float *x = numbers(rows * k), *w = numbers(count), *y = bored_allocate(rows * n * 4);
        uint16_t *halves = bored_allocate(count * 2);
        bored_half_from_float(level, w, count, halves);
        struct bored_product p = {
            BORED_FLOAT16, (uint8_t *)halves, 64 * k, 0, panels, n, k, x, k, NULL, 0, rows, y, n,
            1, 0,
        };
        multiply(level, &p);
        absorb(y, rows * n * 4);
        if (round < 4) unpack(level, BORED_FLOAT16, (uint8_t *)halves, k);
        struct bored_float_product floats = {
            rows, k, n, x, round % 2 ? k : 1, round % 2 ? 1 : rows, w, n, y, n, round % 3,
        };
        bored_multiply_floats(level, &floats);
        absorb(y, rows * n * 4);
        bored_free(x, rows * k * 4);
        bored_free(w, count * 4);
        bored_free(y, rows * n * 4);
        bored_free(halves, count * 2);
    }
}

static void quantized_products(int level) {
    // In the last rounds, constant weights and activations drive 16-bit sums to their limits.
    static const uint8_t extremes[] = {0x00, 0xFF, 0x80};
    enum { FORMATS = BORED_FORMAT_COUNT - 1, RANDOM_ROUNDS = 10 * FORMATS };
    for (int round = 0; round < RANDOM_ROUNDS + 2 * (int)sizeof extremes * FORMATS; round++) {
        int extreme = round / FORMATS - RANDOM_ROUNDS / FORMATS;
        int format = BORED_Q8_0 + round % FORMATS;
        struct bored_format shape = bored_describe_format(format);
        // Every fifth round has more inputs than the kernels unpack at once.
        size_t blocks = 1 + next() % 4 + (round % 5 ? 0 : 1024 / shape.block_inputs);
        size_t k = blocks * shape.block_inputs, size = shape.block_bytes;
        size_t n = 1 + next() % 100, rows = round % 7 ? 1 + next() % 15 : 1;
        if (extreme >= 0) rows = extreme % 2 ? 2 : 1;
        size_t panels = (n + 31) / 32, group_bytes = sizeof(struct bored_input_group);
        size_t count = panels * bored_panel_bytes(format, k), stride = bored_group_stride(k);
        float *x = numbers(rows * k), *y = bored_allocate(rows * n * 4);
        uint8_t *weights = bored_allocate(n * blocks * size), *packed = bored_allocate(count);
        struct bored_input_group *groups = bored_allocate(rows * stride * group_bytes);
        for (size_t i = 0; i < n * blocks * size; i++) weights[i] = (uint8_t)next();
        if (extreme >= 0) {
            memset(weights, extremes[extreme / 2], n * blocks * size);
            for (size_t i = 0; i < rows * k; i++) x[i] = i / BORED_GROUP % 3 ? 1.0f : -1.0f;
        }
        for (size_t i = 0; i < n * blocks; i++) {
            // Scales of about 1/64, wherever the format has them.
            uint8_t *block = weights + i * size + shape.scale_at;
            if (format == BORED_MXFP4) {
                block[0] = 122;
                block[17] = (uint8_t)(round % 5 < 3 ? 122 : round % 2);
                continue;
            }
            if (format == BORED_F8_E4M3 || format == BORED_NVFP4) {
                block[3] = (uint8_t)(0x34 + next() % 8);
                continue;
            }
            block[1] = 0x24;
            if (shape.traits & BORED_MINIMUMS) block[3] = 0x23;
        }
        bored_gathers_quickly = (int)(next() % 2);
        bored_pack(format, weights, 0, n, k, packed);
        for (size_t r = 0; r < rows; r++)
            bored_quantize(level, x + r * k, k, groups + r * stride);
        struct bored_product p = {
            format, packed, bored_panel_bytes(format, k), 0, panels, n, k, x, k, groups, stride,
            rows, y, n, 1, 0,
        };
        multiply(level, &p);
        absorb(y, rows * n * 4);
        if (round < FORMATS) unpack(level, format, packed, k);
        bored_free(x, rows * k * 4);
        bored_free(y, rows * n * 4);
        bored_free(weights, n * blocks * size);
        bored_free(packed, count);
        bored_free(groups, rows * stride * group_bytes);
    }
}

static void attend(int level, const struct bored_attention *a) {
    const struct bored_range queries = {0, a->row_count * a->group_count};
    const struct bored_range panels = {0, (a->value_size + 31) / 32};
    const struct bored_range blocks = bored_attention_blocks(a);
    bored_attention_begin(level, a);
    bored_attention_score(level, a, blocks);
    bored_attention_soften(level, a, queries);
    bored_attention_sum(level, a, queries, panels, blocks.begin);
    bored_attention_end(a, queries, panels);
}

static void attention(int level) {
    for (int round = 0; round < 20; round++) {
        size_t rows = 1 + next() % 8, groups = 1 + next() % 5, size = 1 + next() % 80;
        size_t value_size = 1 + next() % 80, padded = (value_size + 31) / 32 * 32;
        size_t before = next() % 100, capacity = 128, output_count = rows * groups * value_size;
        float *key = numbers(size * 108), *value = numbers(value_size * 108);
        float *query = numbers(rows * groups * size), *output = numbers(output_count);
        size_t stride = bored_attention_stride(size, value_size, capacity);
        size_t scratch_bytes = 4 * rows * groups * stride;
        float *scratch = bored_allocate(scratch_bytes);
        size_t page_bytes = (size + padded) * capacity * 2;
        uint16_t *run = bored_allocate(page_bytes);
        for (size_t i = 0; i < before + rows; i++)
            bored_cache_append(
                level, key + i * size, size, value + i * value_size, value_size, i, capacity, run);
        struct bored_page pages[] = {{run, 0}};
        struct bored_attention a = {
            .query = query, .query_stride = groups * size, .row_count = rows,
            .group_count = groups, .key_size = size, .value_size = value_size, .pages = pages,
            .page_size = capacity, .run_size = capacity, .length = before + 1,
            .window = round % 3 ? 0 : 1 + next() % 60, .scale = 0.25f,
            .cap = round % 2 ? 0.0f : 2.0f, .sinks = round % 5 ? NULL : value, .scratch = scratch,
            .scratch_stride = stride, .output = output, .output_stride = groups * value_size,
            .biases = round % 7 ? NULL : key, .bias_reach = 9, .position = before,
        };
        attend(level, &a);
        absorb(output, output_count * 4);
        size_t quantized_bytes =
            ((size + 31) / 32 * BORED_KEY_BLOCK + 1 + padded / 2) * capacity * 2;
        uint16_t *quantized = bored_allocate(quantized_bytes);
        for (size_t i = 0; i < before + rows; i++)
            bored_quantized_append(
                level, &(struct bored_quantized_place){quantized, i, capacity, size, value_size},
                key + i * size, value + i * value_size);
        pages[0].run = quantized;
        a.is_quantized = 1;
        attend(level, &a);
        absorb(output, output_count * 4);
        bored_free(quantized, quantized_bytes);
        bored_free(key, size * 108 * 4);
        bored_free(value, value_size * 108 * 4);
        bored_free(query, rows * groups * size * 4);
        bored_free(output, output_count * 4);
        bored_free(scratch, scratch_bytes);
        bored_free(run, page_bytes);
    }
}

static void recurrences(int level) {
    enum { ROWS = 3, MOST = 144 };
    float *x = numbers(3 * ROWS * MOST), *rates = numbers(ROWS * (MOST + 1));
    float *before = numbers(MOST * MOST), *after = numbers(MOST * MOST), *y = numbers(ROWS * MOST);
    for (size_t size = 16; size <= MOST; size += 16) {
        const struct bored_delta delta = {
            x, x + MOST, x + 2 * MOST, 3 * MOST, ROWS, size, rates, rates + MOST, MOST + 1,
            size / 16 % 2, before, after, y, size};
        bored_read_delta(level, &delta);
        absorb(y, ROWS * size * 4);
        absorb(after, size * size * 4);
        const struct bored_scan scan = {
            x, x + MOST, x + 2 * MOST, 3 * MOST, ROWS, size, 24, rates, rates + MOST, MOST + 1,
            0.5f, before, after, y, size};
        bored_scan_states(level, &scan);
        absorb(y, ROWS * size * 4);
        absorb(after, 24 * size * 4);
    }
    bored_balance_streams(level, y, x, rates, 4, 20, 1e-6f);
    absorb(y, 24 * 4);
    const float *const rows[] = {x, x + 3 * MOST}, *const biases[] = {rates, before};
    bored_pool_rows(level, rows, biases, 2, MOST, MOST, y);
    absorb(y, MOST * 4);
}

static void functions(int level) {
    enum { COUNT = 65536 };
    static float x[COUNT], up[COUNT], y[COUNT];
    static uint16_t halves[COUNT];
    for (size_t i = 0; i < COUNT; i++) {
        halves[i] = (uint16_t)i;
        uint32_t bits = (uint32_t)next();
        // NaN payloads are outside the promise.
        if ((bits & 0x7F800000u) == 0x7F800000u) bits &= 0xFF800000u;
        memcpy(&x[i], &bits, 4);
        if (i % 2) x[i] = (float)((int64_t)(next() % 2000001) - 1000000) / 9000.0f;
        up[i] = (float)(i % 17) - 8.0f;
    }
    for (size_t count = COUNT - 20; count < COUNT; count++) {
        bored_exponential(level, x, count, y);
        absorb(y, count * 4);
    }
    for (int function = BORED_SILU; function <= BORED_SQUARED_RELU; function++) {
        bored_activate(level, function, x, NULL, COUNT, y);
        for (size_t i = 0; i < COUNT; i++)
            if (y[i] == y[i]) absorb(&y[i], 4);
        bored_activate(level, function, up, up, COUNT - 3, y);
        absorb(y, (COUNT - 3) * 4);
    }
    bored_soft_cap(level, up, 3.0f, COUNT - 5, y);
    absorb(y, (COUNT - 5) * 4);
    bored_float_from_half(level, halves, COUNT, y);
    absorb(y, sizeof y);
    bored_half_from_float(level, x, COUNT, halves);
    absorb(halves, sizeof halves);
    for (size_t width = 1; width < 100; width++) {
        bored_rms_norm(level, up, up + 1, 1e-5f, width, y);
        absorb(y, width * 4);
        bored_layer_norm(level, up, up + 1, up + 2, 1e-5f, width, y);
        absorb(y, width * 4);
    }
    for (size_t i = 0; i < 2000; i++) {
        double sine, cosine, power = bored_power(10000.0, -(double)i / 2000.0);
        bored_sine_cosine((double)i * 3.7 * power, &sine, &cosine);
        absorb(&sine, 8);
        absorb(&cosine, 8);
        absorb(&power, 8);
    }
    for (size_t i = 0; i < COUNT; i++) x[i] = up[i] * 0.37f;
    bored_rotate_neighbours(x, up, 1000);
    bored_rotate_halves(x, up, 1000);
    bored_add(up, COUNT, x);
    absorb(x, sizeof x);
    absorb(&digest, (size_t)(bored_read_probe(level, x, sizeof x) & 7));
}

static void training(int level) {
    enum { COUNT = 333 };
    float *x = numbers(COUNT), *y = numbers(COUNT), *z = numbers(COUNT), *w = numbers(COUNT);
    uint8_t bytes[2 * COUNT];
    bored_rms_norm_gradient(x, y, 1e-5f, COUNT, z);
    bored_swiglu_gradient(level, z, COUNT, x, y);
    struct bored_softmax softmax = bored_softmax(level, 9.0f, COUNT, x);
    bored_softmax_gradient(x, 0.3f, COUNT, y);
    bored_bf16_from_float(y, COUNT, bytes);
    bored_add_bf16(bytes, COUNT, z);
    double squares = bored_sum_of_squares(z, COUNT);
    struct bored_adam adam = {0.3f, 0.9f, 0.999f, 1e-8f, 0.99f, 0.1f, 0.2f};
    bored_adam_update(adam, z, COUNT, y, x, w);
    absorb(&softmax, sizeof softmax);
    absorb(&squares, sizeof squares);
    absorb(w, COUNT * 4);
}

int main(int count, char **arguments) {
    static const char *const names[] = {
        [BORED_SCALAR] = "scalar", [BORED_AVX2] = "avx2", [BORED_AVX512] = "avx512",
        [BORED_AVX512BW] = "avx512bw", [BORED_NEON] = "neon", [BORED_DOTPROD] = "dotprod",
        [BORED_I8MM] = "i8mm", [BORED_SSE4] = "sse4",
    };
    if (count != 2) return 2;
    const char *name = arguments[1];
    if (!strcmp(name, "detected")) name = names[bored_level_detected()];
    int level = 0;
    while (strcmp(names[level], name))
        if (++level == sizeof names / sizeof *names) return 2;
    state = 1;
    digest = 0xCBF29CE484222325u;
    products(level);
    quantized_products(level);
    attention(level);
    recurrences(level);
    functions(level);
    training(level);
    // Only checks that the probe's instructions exist on this CPU.
    bored_multiply_probe(level, 1, 1, &(int32_t){1});
    printf("%s %016llx\n", name, (unsigned long long)digest);
    return 0;
}
