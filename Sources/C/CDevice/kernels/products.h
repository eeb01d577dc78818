// Matmuls over weights packed in panels. They are compiled once for each weight format in use, with
// its code in the macro FORMAT. One work-group covers one panel, so its reads are coalesced.
//
// Every output is one chain of fused multiply-adds in input order. A step of the chain is one input
// for Float16 and FP8 weights, and a group of 32 inputs otherwise.

#define SHAPE bored_formats[FORMAT]
#define IS_FLOAT (FORMAT == BORED_FLOAT16 || FORMAT == BORED_F8_E4M3)
enum { MOST_ROWS = 8, STEP_INPUTS = IS_FLOAT ? 1 : GROUP, MOST_STEP_TERMS = 4 };
// The number of steps that a work-item of the single-row kernel loads at once.
enum { RUN_STEPS = IS_FLOAT ? RUN_TERMS : 4 };

// Adds the dot product of two quadruples of signed bytes to `sum`. serve.c chooses the variant.
INLINE int add_dot(uint u, uint v, int sum) {
#if defined(DOT_NVIDIA)
    __asm__("dp4a.s32.s32 %0, %1, %2, %0;" : "+r"(sum) : "r"(u), "r"(v));
    return sum;
#elif defined(DOT_AMD)
    return __builtin_amdgcn_sdot4(as_int(u), as_int(v), sum, false);
#elif defined(DOT_AMD_RDNA3)
    return __builtin_amdgcn_sudot4(true, as_int(u), true, as_int(v), sum, false);
#elif defined(DOT_KHRONOS)
    return sum + dot_4x8packed_ss_int(u, v);
#else
#pragma unroll
    for (int shift = 0; shift < 32; shift += 8)
        sum += (as_int(u << shift) >> 24) * (as_int(v << shift) >> 24);
    return sum;
#endif
}

// One output's decoded weights for one step. A Float16 weight is in the first scale.
typedef struct {
    uint quants[QUADS];
    part_factors factors[2];
} step_weights;

INLINE float read_half(bytes panel, int index, int lane) {
    if (FORMAT == BORED_FLOAT16)
        return vload_half(0, (__global const half *)panel + (long)index * LANES + lane);
    panel_block block = {panel + (size_t)(index / F8_INPUTS) * F8_BLOCK, lane};
    uint byte = signed_byte_at(block, WORDS + index % F8_INPUTS * ROW_OF_BYTES);
    float scale = as_float(word_at(block, 0)) * F8_SHRINKAGE;
    ushort rounded;
    vstore_half_rte(float_of_half(shrunk_half_of_f8(byte)) * scale, 0, (__private half *)&rounded);
    return float_of_half(rounded);
}

INLINE step_weights read_step(bytes panel, bytes codebooks, uint index, int lane) {
    step_weights weights = {{0}, {{0, 0}, {0, 0}}};
    if (IS_FLOAT) {
        weights.factors[0].scale = read_half(panel, index, lane);
        return weights;
    }
    uint count = SHAPE.block_inputs / STEP_INPUTS;
    int g = index % count, parts = parts_of_group(SHAPE.traits);
    panel_block block = {
        panel + (size_t)(index / count) * SHAPE.block_bytes * LANES, lane, codebooks};
#pragma unroll
    for (int p = 0; p < QUADS / 2; p++) {
        quad_pair pair = read_quads(FORMAT, block, g, p);
        weights.quants[2 * p] = pair.even;
        weights.quants[2 * p + 1] = pair.odd;
    }
    weights.factors[0] = read_factors(FORMAT, block, g * parts);
    if (parts == 2) weights.factors[1] = read_factors(FORMAT, block, g * parts + 1);
    return weights;
}

// Reads a group of activations with three wide loads, where a plain copy may take twelve.
INLINE input_group read_input_group(bytes row, uint index) {
    __global const uint4 *words = (__global const uint4 *)(row + index * sizeof(input_group));
    uint4 p = words[0], q = words[1], r = words[2];
    return (input_group){
        {p.x, p.y, p.z, p.w, q.x, q.y, q.z, q.w}, as_float(r.x), as_float(r.y), r.z, r.w};
}

INLINE int terms_per_step(void) {
    return parts_of_group(SHAPE.traits) * (SHAPE.traits & BORED_MINIMUMS ? 2 : 1);
}

// Writes the pairs of factors that one step adds to an output's chain. They do not depend on the
// chain's sum, so steps can be prepared in any order.
INLINE void find_terms(const step_weights *weights, bytes row, uint index, float2 *terms) {
    if (IS_FLOAT) {
        terms[0] = (float2)(((__global const float *)row)[index], weights->factors[0].scale);
        return;
    }
    input_group x = read_input_group(row, index);
    int parts = parts_of_group(SHAPE.traits);
#pragma unroll
    for (int part = 0; part < 2; part++) {
        if (part == parts) break;
        int minus_total =
            parts == 1 ? x.minus_all : part ? x.minus_all - x.minus_first : x.minus_first;
        int whole = SHAPE.zero_point * minus_total;
#pragma unroll
        for (int t = 0; t < QUADS; t++)
            if (t * parts / QUADS == part) whole = add_dot(weights->quants[t], x.quants[t], whole);
        *terms++ = (float2)((float)whole, weights->factors[part].scale * x.scale);
        float weighted = parts == 1 ? x.weighted : (float)-minus_total * x.scale;
        if (SHAPE.traits & BORED_MINIMUMS)
            *terms++ = (float2)(-weights->factors[part].minimum, weighted);
    }
}

INLINE float add_step(const step_weights *weights, bytes row, uint index, float sum) {
    float2 terms[MOST_STEP_TERMS];
    find_terms(weights, row, index, terms);
    return chain(terms, terms_per_step(), sum);
}

// Both kernels' arguments: index of the first panel in `a`, panel size in bytes, input count,
// activation offset, row count, activation stride, output offset, output count from the first
// panel, output stride. Their names end in the format's code and their largest row count.
// serve.c passes the codebooks as `b`.
#define NAMED_PRODUCT(format, row_count) KERNEL(multiply_##format##_##row_count)
#define PRODUCT(format, row_count) NAMED_PRODUCT(format, row_count)

// A single row is limited by memory latency, so it needs many loads in flight. Each output has
// SLICES work-items, which prepare consecutive runs of steps at the same time.
PRODUCT(FORMAT, 1) {
    __local float sums[LANES];
    uint lane = get_local_id(0) % LANES, slice = get_local_id(0) / LANES;
    uint step_count = n.s2 / STEP_INPUTS, run_count = step_count / RUN_STEPS;
    bytes panel = a + (n.s0 + get_group_id(0)) * n.s1, row = (bytes)(work + n.s3);
    if (slice == 0) sums[lane] = 0;
    for (uint first = 0; first < run_count; first += SLICES) {
        // No larger than needed, or Intel's compiler keeps the array in memory.
        float2 terms[IS_FLOAT ? RUN_STEPS : RUN_STEPS * MOST_STEP_TERMS];
        // Slices past the end repeat the last run, and their terms are discarded.
        uint index = min(first + slice, run_count - 1) * RUN_STEPS;
#pragma unroll
        for (int k = 0; k < RUN_STEPS; k++) {
            step_weights weights = read_step(panel, b, index + k, lane);
            find_terms(&weights, row, index + k, terms + k * terms_per_step());
        }
        chain_slices(terms, RUN_STEPS * terms_per_step(), run_count - first, sums);
    }
    uint output = get_group_id(0) * LANES + lane;
    if (slice > 0 || output >= n.s7) return;
    float sum = sums[lane];
    if (IS_FLOAT || SHAPE.block_inputs / GROUP % RUN_STEPS != 0) {
#pragma unroll 1
        for (uint index = run_count * RUN_STEPS; index < step_count; index++) {
            step_weights weights = read_step(panel, b, index, lane);
            sum = add_step(&weights, row, index, sum);
        }
    }
    work[n.s6 + output] = sum;
}

// A batch has one work-item per output and eight rows. It loads the next step's weights while it
// multiplies by those of the current step.
PRODUCT(FORMAT, 8) {
#if defined(DOT_AMD) || defined(DOT_AMD_RDNA3)
    // The same number as below, but known to be uniform. The activations then go to scalar
    // registers, of which there are too few to unpack them without a dot product instruction.
    uint first = get_group_id(1) * MOST_ROWS;
#else
    uint first = get_global_id(1) * MOST_ROWS;
#endif
    uint lane = get_local_id(0), step_count = n.s2 / STEP_INPUTS;
    bytes panel = a + (n.s0 + get_group_id(0)) * n.s1, rows[MOST_ROWS];
    float sums[MOST_ROWS];
#pragma unroll
    for (int r = 0; r < MOST_ROWS; r++) {
        sums[r] = 0;
        // Rows past the end recompute the last row, and their results are discarded.
        rows[r] = (bytes)(work + n.s3 + min(first + r, n.s4 - 1) * n.s5);
    }
    if (IS_FLOAT) {
        // These steps are so short that unrolling keeps more loads in flight than prefetching.
#pragma unroll 8
        for (int i = 0; i < (int)step_count; i++) {
            float weight = read_half(panel, i, lane);
#pragma unroll
            for (int r = 0; r < MOST_ROWS; r++)
                sums[r] = fma(((__global const float *)rows[r])[i], weight, sums[r]);
        }
    } else {
        step_weights next = read_step(panel, b, 0, lane);
        for (uint index = 0; index < step_count; index++) {
            step_weights weights = next;
            next = read_step(panel, b, min(index + 1, step_count - 1), lane);
#pragma unroll
            for (int r = 0; r < MOST_ROWS; r++)
                sums[r] = add_step(&weights, rows[r], index, sums[r]);
        }
    }
#pragma unroll
    for (int r = 0; r < MOST_ROWS; r++)
        if (first + r < n.s4 && get_global_id(0) < n.s7)
            work[n.s6 + (first + r) * n.s8 + get_global_id(0)] = sums[r];
}
