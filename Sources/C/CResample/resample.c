#include "CResample.h"

#include "CKernels.h"

// A fused multiply-add would change the weights on the CPUs that have one.
#pragma STDC FP_CONTRACT OFF

// Weights are fixed-point numbers with this many fraction bits. Their magnitudes add up to less
// than 2, so a weighted sum of 8-bit values fits in 32 bits.
enum { fraction_bits = 22, one_half = 1 << (fraction_bits - 1) };

static double sinc(double x) {
    if (x == 0) return 1;
    double angle = x * 0x1.921fb54442d18p1, sine, cosine;
    bored_sine_cosine(angle, &sine, &cosine);
    return sine / angle;
}

static double radius_of(int filter) {
    return filter == bored_filter_bilinear ? 1 : filter == bored_filter_bicubic ? 2 : 3;
}

static double filter_at(int filter, double distance) {
    double x = distance < 0 ? -distance : distance;
    if (x >= radius_of(filter)) return 0;
    if (filter == bored_filter_bilinear) return 1 - x;
    if (filter == bored_filter_lanczos) return sinc(x) * sinc(x / 3);
    return x < 1 ? (1.5 * x - 2.5) * x * x + 1 : (((x - 5) * x + 8) * x - 4) * -0.5;
}

// The factor by which the filter is widened, so that it covers every input pixel when reducing.
static double stretch_of(size_t from, size_t to) {
    return from > to ? (double)from / (double)to : 1;
}

// The input pixels that make up one output pixel, and their weights.
struct window {
    int32_t first, count, weights[];
};

// The size of the largest `struct window`, in elements of scratch memory.
static size_t window_size(int filter, size_t from, size_t to) {
    return 2 + 2 * (size_t)(radius_of(filter) * stretch_of(from, to)) + 3;
}

size_t bored_resample_scratch_count(int filter, size_t from, size_t to) {
    return to * window_size(filter, from, to);
}

static void fill_window(int filter, size_t from, size_t to, size_t index, struct window *window) {
    double stretch = stretch_of(from, to), step = 1 / stretch;
    double reach = radius_of(filter) * stretch;
    double center = ((double)index + 0.5) * ((double)from / (double)to);
    int32_t first = (int32_t)(center - reach + 0.5), end = (int32_t)(center + reach + 0.5);
    if (first < 0) first = 0;
    if (end > (int32_t)from) end = (int32_t)from;
    window->first = first;
    window->count = end - first;
    double total = 0;
    for (int32_t i = first; i < end; i++) total += filter_at(filter, (i - center + 0.5) * step);
    for (int32_t i = first; i < end; i++) {
        double weight = filter_at(filter, (i - center + 0.5) * step) / total * (1 << fraction_bits);
        window->weights[i - first] = (int32_t)(weight < 0 ? weight - 0.5 : weight + 0.5);
    }
}

static inline uint8_t byte_of(int32_t sum) {
    int32_t value = (sum + one_half) >> fraction_bits;
    return (uint8_t)(value < 0 ? 0 : value > 255 ? 255 : value);
}

void bored_resample_width(
    int filter, const uint8_t *input, size_t height, size_t from, size_t to, int32_t *scratch,
    uint8_t *output) {
    size_t size = window_size(filter, from, to);
    for (size_t x = 0; x < to; x++)
        fill_window(filter, from, to, x, (struct window *)(scratch + x * size));
    for (size_t y = 0; y < height; y++, input += 3 * from) {
        for (size_t x = 0; x < to; x++, output += 3) {
            const struct window *window = (const struct window *)(scratch + x * size);
            const uint8_t *pixel = input + 3 * (size_t)window->first;
            int32_t red = 0, green = 0, blue = 0;
            for (int32_t i = 0; i < window->count; i++, pixel += 3) {
                red += pixel[0] * window->weights[i];
                green += pixel[1] * window->weights[i];
                blue += pixel[2] * window->weights[i];
            }
            output[0] = byte_of(red);
            output[1] = byte_of(green);
            output[2] = byte_of(blue);
        }
    }
}

void bored_resample_height(
    int filter, const uint8_t *input, size_t width, size_t from, size_t to, int32_t *scratch,
    uint8_t *output) {
    // A row is summed in parts whose sums stay in the L1 cache.
    enum { part_size = 1024 };
    struct window *window = (struct window *)scratch;
    size_t row_size = 3 * width;
    for (size_t y = 0; y < to; y++, output += row_size) {
        fill_window(filter, from, to, y, window);
        for (size_t start = 0; start < row_size; start += part_size) {
            size_t count = row_size - start < part_size ? row_size - start : part_size;
            int32_t sums[part_size];
            for (size_t x = 0; x < count; x++) sums[x] = 0;
            const uint8_t *part = input + (size_t)window->first * row_size + start;
            for (int32_t i = 0; i < window->count; i++) {
                const uint8_t *row = part + (size_t)i * row_size;
                for (size_t x = 0; x < count; x++) sums[x] += row[x] * window->weights[i];
            }
            for (size_t x = 0; x < count; x++) output[start + x] = byte_of(sums[x]);
        }
    }
}
