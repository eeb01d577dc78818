// Peak performance benchmarks. They store their results to prevent dead code elimination.

// Measures memory bandwidth by reading `a` once. Argument: the size of `a` in 16-byte words.
KERNEL(probe_reading) {
    uint4 mixed = 0;
    for (uint i = get_global_id(0); i < n.s0; i += get_global_size(0))
        mixed ^= ((__global const uint4 *)a)[i];
    work[get_global_id(0)] = as_float(mixed.x ^ mixed.y ^ mixed.z ^ mixed.w);
}

// Measures FMA throughput. Argument: the number of rounds, each 64 multiply-adds per work-item.
KERNEL(probe_multiplying) {
    float16 p = (float)get_global_id(0), q = p + 1.0f, r = p + 2.0f, s = p + 3.0f;
    float16 x = vload16(0, work) * 0.0f + 0.5f;
    for (uint i = 0; i < n.s0; i++)
        p = fma(p, x, x), q = fma(q, x, x), r = fma(r, x, x), s = fma(s, x, x);
    vstore16(p + q + r + s, 1 + get_global_id(0), work);
}
