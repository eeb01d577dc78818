// Row-wise operations on activations between matmuls. Every kernel's second dimension is the row.

// Quantizes activations to 8 bits, one group per work-item. Arguments: source offset and stride,
// groups per row, destination offset.
KERNEL(quantize) {
    uint g = get_global_id(0), row = get_global_id(1);
    if (g >= n.s2) return;
    __global const float *x = work + n.s0 + row * n.s1 + g * GROUP;
    __global input_group *to = (__global input_group *)(work + n.s3) + row * n.s2 + g;
    uint largest = 0;
    for (int i = 0; i < GROUP; i++) largest = max(largest, as_uint(x[i]) & MAGNITUDE);
    bool is_usual = largest >= 0x0D800000u && largest < INFINITE;
    float factor = divide(127.0f, as_float(largest));
    int sum = 0;
    for (int t = 0; t < QUADS; t++) {
        int4 whole = 0;
        if (is_usual) whole = as_int4(vload4(t, x) * factor + 0x1.8p23f) - 0x4B400000;
        to->quants[t] = as_uint(convert_char4(whole));
        sum += whole.x + whole.y + whole.z + whole.w;
        if (t == QUADS / 2 - 1) to->minus_first = -sum;
    }
    float scale = is_usual ? divide(as_float(largest), 127.0f)
        : largest < INFINITE ? 0.0f
                             : as_float(NO_NUMBER);
    to->scale = scale;
    to->weighted = (float)sum * scale;
    to->minus_all = -sum;
}

// RMSNorm or LayerNorm with the weights in `a`, one head per work-group. May run in place.
// Arguments: source offset and stride, destination offset and stride, head size, epsilon, whether
// this is a LayerNorm with its bias in `b`.
KERNEL(norm) {
    __local float sums[SUM_LANES], squares[SUM_LANES];
    uint item = get_local_id(0), width = n.s4, head = get_group_id(0) * width;
    __global const float *x = work + n.s0 + get_global_id(1) * n.s1 + head;
    __global float *y = work + n.s2 + get_global_id(1) * n.s3 + head;
    if (item < SUM_LANES) {
        float sum = 0;
        for (uint i = item; n.s6 && i < width; i += SUM_LANES) sum = sum + x[i];
        sums[item] = sum;
    }
    barrier(CLK_LOCAL_MEM_FENCE);
    float mean = n.s6 ? divide(sum_of_lanes(sums), (float)width) : 0.0f;
    if (item < SUM_LANES) {
        float sum = 0;
        for (uint i = item; i < width; i += SUM_LANES) sum = fma(x[i] - mean, x[i] - mean, sum);
        squares[item] = sum;
    }
    barrier(CLK_LOCAL_MEM_FENCE | CLK_GLOBAL_MEM_FENCE);
    float variance = divide(sum_of_lanes(squares), (float)width);
    float scale = divide(1.0f, square_root(variance + as_float(n.s5)));
    for (uint i = item; i < width; i += get_local_size(0)) {
        float normed = (x[i] - mean) * scale, weight = ((__global const float *)a)[i];
        y[i] = n.s6 ? fma(normed, weight, ((__global const float *)b)[i]) : normed * weight;
    }
}

// Adds rows from `a`, which may be the work buffer itself. Arguments: source offset and stride,
// destination offset and stride, width.
KERNEL(add) {
    uint i = get_global_id(0), row = get_global_id(1);
    if (i < n.s4) work[n.s2 + row * n.s3 + i] += ((__global const float *)a)[n.s0 + row * n.s1 + i];
}

// Scales rows in place. Arguments: offset, stride, width, factor.
KERNEL(scale) {
    uint i = get_global_id(0);
    if (i < n.s2) work[n.s0 + get_global_id(1) * n.s1 + i] *= as_float(n.s3);
}

// Applies an activation function, optionally gated. Arguments: source offset and stride,
// destination offset and stride, width, function, offset and stride of the factors (stride 0 if
// there are none).
KERNEL(activate) {
    uint i = get_global_id(0), row = get_global_id(1);
    if (i >= n.s4) return;
    float value = activation(n.s5, work[n.s0 + row * n.s1 + i]);
    if (n.s7) {
        float factor = work[n.s6 + row * n.s7 + i];
        if (n.s5 == CLAMPED_SILU) {
            factor = 7.0f < factor ? 7.0f : factor;
            factor = (-7.0f > factor ? -7.0f : factor) + 1.0f;
        }
        value = value * factor;
    }
    work[n.s2 + row * n.s3 + i] = value;
}

// Applies RoPE in place, one pair per work-item. Arguments: offset, stride, head count, head size,
// rotated pairs per head, whether pairs are split across halves (NeoX style), offset of the per-row
// cosine and sine table.
KERNEL(turn) {
    uint head = get_global_id(0) / n.s4, pair = get_global_id(0) % n.s4, row = get_global_id(1);
    if (head >= n.s2) return;
    __global float *first = work + n.s0 + row * n.s1 + head * n.s3 + (n.s5 ? pair : 2 * pair);
    __global float *second = first + (n.s5 ? n.s4 : 1);
    float2 angle = vload2(row * n.s4 + pair, work + n.s6);
    float u = *first, v = *second;
    *first = u * angle.x - v * angle.y;
    *second = u * angle.y + v * angle.x;
}
