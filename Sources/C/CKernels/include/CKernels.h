#pragma once
/// CPU kernels for the `exact-1` arithmetic (arithmetic.md). Every function gives bit-identical
/// results on every CPU and every SIMD target (`level`). Float16 values are passed as uint16_t bit
/// patterns.
///
/// Weights are packed into panels of 32 interleaved outputs. A row of activations is one token.
#include <stddef.h>
#include <stdint.h>

#include "hadamard.h"
#include "quantized_cache.h"
#include "sparse.h"
#include "streams.h"
#include "training.h"
#include "weight_formats.h"

enum {
    BORED_SCALAR = 0,
    BORED_AVX2 = 1,
    BORED_AVX512 = 2,
    BORED_NEON = 3,
    BORED_AVX512BW = 4,
    BORED_DOTPROD = 5,
    BORED_I8MM = 6,
    BORED_SSE4 = 7,
    /// Outputs per weight panel, and positions per block of cached keys.
    BORED_PANEL_WIDTH = 32,
    /// Number of 8-bit quantized activations that share a scale.
    BORED_GROUP = 32,
};

/// The description and the GGML name of a weight format. Float16 counts as blocks of one weight.
struct bored_format bored_describe_format(int format);
const char *bored_format_name(int format);
/// Size in bytes of one panel of 32 outputs.
size_t bored_panel_bytes(int format, size_t input_count);

/// Returns 1 if this CPU supports the SIMD target `level`, otherwise 0.
int bored_level_supported(int level);
/// Returns the fastest SIMD target that this CPU supports.
int bored_level_detected(void);
/// Whether the x86 kernels look up codebook entries with the gather instruction rather than with
/// scalar loads. It is set for this CPU at startup, and changes speed but not results.
extern int bored_gathers_quickly;

/// Allocates zeroed, 64-byte aligned memory. Large allocations are 2 MiB aligned and request
/// transparent huge pages. Returns null if out of memory.
void *bored_allocate(size_t byte_count);
void bored_free(void *memory, size_t byte_count);
/// Reserves zeroed address space, which is committed in small pages on first touch. Returns null on
/// failure.
void *bored_reserve(size_t byte_count);
void bored_release(void *memory, size_t byte_count);
/// Returns the whole pages within a range to the kernel. They read as zeros afterward.
void bored_discard(void *memory, size_t byte_count);

/// A group of 32 activations quantized to 8 bits: x[i] is approximately quants[i] * scale.
struct bored_input_group {
    int8_t quants[BORED_GROUP];
    float scale;
    /// The sum of all quants times the scale.
    float weighted;
    /// Negated sums of all quants and of the first 16, used to cancel the weights' zero point.
    int32_t minus_all, minus_first;
};
/// Row stride of quantized activations, in groups.
size_t bored_group_stride(size_t input_count);
/// Quantizes `count` activations of one row to 8 bits. `count` must be a multiple of 32.
void bored_quantize(int level, const float *x, size_t count, struct bored_input_group *groups);
/// The size of a group on the wire: its quants, then its scale.
#define BORED_PACKED_GROUP 36
/// Converts `count` quantized activations to and from their form on the wire.
void bored_pack_groups(const struct bored_input_group *groups, size_t count, void *bytes);
void bored_unpack_groups(const void *bytes, size_t count, struct bored_input_group *groups);
/// Writes the quants of 32 activations and their largest magnitude, in `BORED_PACKED_GROUP` bytes.
void bored_pack_rounded(int level, const float *x, void *bytes);
/// Reads those as 32 values, which quantize to exactly the same group as the original ones.
void bored_unpack_rounded(const void *bytes, float *x);
/// Computes the quantization error y = x - quants * scale for `count` activations of one row.
void bored_quantize_rest(
    const float *x, const struct bored_input_group *groups, size_t count, float *y);

/// Arguments of a matmul of activation rows with a packed weight matrix. Float16 weights use `x`;
/// quantized weights use `groups`. `panel_stride` is in bytes. `output_count` refers to the whole
/// matrix, so that the last panel's padding is not written.
///
/// One call covers the panels `panel_begin..<panel_end`. If `stream_count` is above 1, it covers
/// that many such ranges of full panels, `stream_distance` panels apart. The ranges are read as
/// interleaved memory streams, each continuing where the previous part of the matmul stopped.
struct bored_product {
    int format;
    const uint8_t *panels;
    size_t panel_stride, panel_begin, panel_end;
    size_t output_count, input_count;
    const float *x;
    size_t x_stride;
    const struct bored_input_group *groups;
    size_t group_stride;
    size_t row_count;
    float *y;
    size_t y_stride;
    size_t stream_count, stream_distance;
};
void bored_multiply(int level, const struct bored_product *product);

/// Attention of `group_count` query heads over one KV head, for `row_count` consecutive positions.
/// Row r attends to the first `length + r` positions, or to `length` positions if `sees_all` is
/// set. A nonzero `window` selects sliding-window attention, and a nonzero `cap` soft-caps the
/// scores. If `sinks` is not null, each head's attention sink is added to its softmax denominator.
/// If `biases` is not null, each score then gets a bias for its distance from the row's position,
/// which is `position + r`. Distances are clamped to `-bias_reach ... bias_reach`.
///
/// The KV cache is paged. A page holds `page_size` positions (a multiple of 32) and is part of a
/// run, a contiguous allocation of `run_size` positions. `head` is the KV head's offset within a
/// run, in Float16 elements. The keys come first, as [run_size / 32][key_size][32], followed by the
/// values, as [value_size / 32][run_size][32].
struct bored_page {
    const uint16_t *run;
    size_t position;  // offset of the page within its run, in positions
};
struct bored_attention {
    const float *query;  // row r, head g at r * query_stride + g * key_size
    size_t query_stride, row_count, group_count, key_size, value_size;
    const struct bored_page *pages;
    size_t page_size, run_size, head;
    int is_quantized;  // whether the cache has 8 bits (quantized_cache.h)
    size_t length;
    int sees_all;
    size_t window;
    float scale, cap;
    const float *sinks;  // [group_count]
    float *scratch;      // row r, head g at (r * group_count + g) * scratch_stride
    size_t scratch_stride;
    float *output;  // row r, head g at r * output_stride + g * value_size
    size_t output_stride;
    const float *biases;  // [group_count][2 * bias_reach + 1]
    size_t bias_reach, position;
};
/// The `scratch_stride` that a query needs to attend to `position_count` positions.
size_t bored_attention_stride(size_t key_size, size_t value_size, size_t position_count);

/// Takes and returns one of up to 64 slots of scratch memory. `taken` has a bit for each. There
/// must be as many slots as threads.
size_t bored_take_slot(uint64_t *taken, size_t count);
void bored_return_slot(uint64_t *taken, size_t slot);

/// The steps of attention, in order. Each may be called for parts of its range on several threads,
/// but only once the step before is complete. Query i is head i % group_count of row
/// i / group_count, and a panel is 32 dimensions of the values.
struct bored_range {
    size_t begin, end;
};
void bored_attention_begin(int level, const struct bored_attention *a);
/// The blocks of 32 positions that any row attends to.
struct bored_range bored_attention_blocks(const struct bored_attention *a);
void bored_attention_score(int level, const struct bored_attention *a, struct bored_range blocks);
void bored_attention_soften(int level, const struct bored_attention *a, struct bored_range queries);
/// Adds the weighted values from `first_block` on to the sums of the blocks before it.
void bored_attention_sum(
    int level, const struct bored_attention *a, struct bored_range queries,
    struct bored_range panels, size_t first_block);
void bored_attention_end(
    const struct bored_attention *a, struct bored_range queries, struct bored_range panels);

/// Stores a key and a value at `position` of a run. `head` points to their KV head in that run.
void bored_cache_append(
    int level, const float *key, size_t key_size, const float *value, size_t value_size,
    size_t position, size_t run_size, uint16_t *head);

void bored_rms_norm(
    int level, const float *x, const float *weight, float epsilon, size_t width, float *y);
void bored_exponential(int level, const float *x, size_t count, float *y);
void bored_layer_norm(
    int level, const float *x, const float *weight, const float *bias, float epsilon,
    size_t width, float *y);
enum {
    BORED_SILU = 0,
    BORED_GELU_TANH = 1,
    BORED_GELU_ERF = 2,
    BORED_SIGMOID = 3,
    /// gpt-oss's SwiGLU: SiLU(min(x, 7)) with a steeper sigmoid, times (clamp(factor, -7, 7) + 1).
    BORED_CLAMPED_SILU = 4,
    BORED_SQUARED_RELU = 5,
};
/// y = function(x) * factors, or y = function(x) if `factors` is null.
void bored_activate(
    int level, int function, const float *x, const float *factors, size_t count, float *y);
/// y = cap * tanh(x / cap)
void bored_soft_cap(int level, const float *x, float cap, size_t count, float *y);
/// y = the Float16 nearest to x, rest = x - y.
void bored_split_half(int level, const float *x, size_t count, float *y, float *rest);
/// z = x + y
void bored_sum(const float *x, const float *y, size_t count, float *z);
/// y += x
void bored_add(const float *x, size_t count, float *y);
/// y += x * factor, not fused
void bored_add_scaled(const float *x, float factor, size_t count, float *y);
/// Returns the sum16 of the rounded products x[i] * y[i].
float bored_dot(const float *x, const float *y, size_t count);
/// Limits x to `lowest ... highest`. NaN stays NaN.
void bored_clamp(float lowest, float highest, size_t count, float *x);
/// x *= factor
void bored_scale(float factor, size_t count, float *x);
/// Round one row of the residual stream to an activation format, in place.
void bored_round_bf16(size_t count, float *x);
void bored_round_q8(size_t count, float *x);

/// Apply RoPE to one head in place. `table` holds a cosine and a sine for each pair.
void bored_rotate_neighbours(float *head, const float *table, size_t pair_count);
void bored_rotate_halves(float *head, const float *table, size_t pair_count);
/// Undoes `bored_rotate_neighbours`.
void bored_rotate_back(float *head, const float *table, size_t pair_count);

void bored_half_from_float(int level, const float *x, size_t count, uint16_t *y);
void bored_float_from_half(int level, const uint16_t *x, size_t count, float *y);

/// Repacks `row_count` weight rows from ggml's layout into zeroed panels, starting at output
/// `first_output`.
void bored_pack(
    int format, const uint8_t *rows, size_t first_output, size_t row_count, size_t input_count,
    uint8_t *panels);
/// Dequantizes one weight row (the weights of one output) from the panels to Float32.
void bored_unpack_row(
    int format, const uint8_t *panels, size_t input_count, size_t output, float *y);
/// Extract one weight row without dequantizing it. In a quantized format, weight i is scales[i /
/// 16] * quants[i] - minimums[i / 16].
void bored_stored_halves(
    int format, const uint8_t *panels, size_t input_count, size_t output, uint16_t *y);
void bored_stored_quants(
    int format, const uint8_t *panels, size_t input_count, size_t output, int8_t *quants,
    float *scales, float *minimums);

/// Double-precision functions for precomputed tables.
void bored_sine_cosine(double angle, double *sine, double *cosine);
double bored_power(double base, double exponent);

/// Memory bandwidth benchmark: reads every byte once and returns a value that depends on all of
/// them.
uint64_t bored_read_probe(int level, const void *bytes, size_t byte_count);
/// Peak throughput benchmark: runs the Float16 or quantized matmul's multiply-adds on registers and
/// returns their count. The caller times it to get an upper bound for matmul speed. `*result`
/// prevents dead code elimination.
size_t bored_multiply_probe(int level, int is_quantized, size_t rounds, int32_t *result);

/// Arguments for one Gated DeltaNet head over `row_count` consecutive positions. Each position
/// reads and updates the recurrent state, a `size` x `size` matrix; `size` is a multiple of 16. The
/// initial state `before` is preserved unless it aliases the final state `after`.
struct bored_delta {
    const float *queries, *keys, *values;  // row r at r * stride
    size_t stride, row_count, size;
    const float *decays, *rates;  // row r at r * rate_stride
    size_t rate_stride;
    size_t decay_step;  // 1 if each row of the state has a decay of its own, and otherwise 0
    const float *before;
    float *after;
    float *output;
    size_t output_stride;
};
void bored_read_delta(int level, const struct bored_delta *delta);

/// Arguments for one Mamba-2 head over `row_count` consecutive positions. Its state is a
/// `state_size` x `size` matrix; `size` is a multiple of 16. `before` and `after` are as above.
struct bored_scan {
    const float *inputs, *writes, *reads;  // x, B and C; row r at r * stride
    size_t stride, row_count, size, state_size;
    const float *decays, *steps;  // row r at r * rate_stride
    size_t rate_stride;
    float skip;
    const float *before;
    float *after;
    float *output;
    size_t output_stride;
};
void bored_scan_states(int level, const struct bored_scan *scan);

/// Arguments of an in-place causal depthwise convolution over the last `tap_count` rows. It covers
/// the channels `begin ..< end`; both bounds are multiples of 16.
struct bored_convolution {
    float *x;
    size_t stride, row_count, width, begin, end;
    const float *weights;  // [tap_count][width], oldest tap first
    size_t tap_count;
    const float *before;  // [tap_count - 1][width]: the preceding rows
};
void bored_convolve(int level, const struct bored_convolution *convolution);
