// The WASI functions that all profiles share, and access to the guest's memory.
#include "wasi.h"

#include <string.h>

uint8_t *guest(uint64_t address, uint64_t size) {
    return task.memory && address + size <= task.memory_size ? task.memory + address : NULL;
}

uint32_t put(uint64_t address, const void *bytes, size_t size) {
    uint8_t *target = guest(address, size);
    if (target && size) memcpy(target, bytes, size);
    return target ? 0 : error_fault;
}

uint32_t put32(uint64_t address, uint32_t value) { return put(address, &value, 4); }
uint32_t put64(uint64_t address, uint64_t value) { return put(address, &value, 8); }

uint8_t *guest_buffer(uint64_t array, uint64_t index, size_t *size) {
    uint32_t entry[2];
    const uint8_t *source = guest(array + 8 * index, 8);
    if (!source) return NULL;
    memcpy(entry, source, 8);
    *size = entry[1];
    return guest(entry[0], entry[1]);
}

static uint32_t put_sizes(span strings, const uint64_t *a) {
    uint32_t count = 0;
    for (size_t index = 0; index < strings.size; index++) count += strings.bytes[index] == 0;
    return put32(a[0], count) ?: put32(a[1], (uint32_t)strings.size);
}

static uint32_t put_strings(span strings, const uint64_t *a) {
    uint32_t error = strings.size ? put(a[1], strings.bytes, strings.size) : 0;
    for (size_t index = 0, count = 0; index < strings.size && !error; index++)
        if (index == 0 || strings.bytes[index - 1] == 0)
            error = put32(a[0] + 4 * count++, (uint32_t)(a[1] + index));
    return error;
}

static uint32_t args_get(const uint64_t *a) { return put_strings(task.parts[part_arguments], a); }

static uint32_t args_sizes_get(const uint64_t *a) {
    return put_sizes(task.parts[part_arguments], a);
}

static uint32_t environ_get(const uint64_t *a) {
    return put_strings(task.parts[part_variables], a);
}

static uint32_t environ_sizes_get(const uint64_t *a) {
    return put_sizes(task.parts[part_variables], a);
}

static uint32_t clock_res_get(const uint64_t *a) {
    return a[0] < clock_count ? put64(a[1], 1) : error_inval;
}

static uint64_t rotate(uint64_t value, int count) { return value << count | value >> (64 - count); }

// xoshiro256** (Blackman and Vigna, 2018), whose first state is the task's seed.
void fill_with_random(uint8_t *target, size_t size) {
    uint64_t *state = task.request.seed;
    for (size_t done = 0; done < size; done += 8) {
        uint64_t word = rotate(state[1] * 5, 7) * 9, shifted = state[1] << 17;
        state[2] ^= state[0];
        state[3] ^= state[1];
        state[1] ^= state[2];
        state[0] ^= state[3];
        state[2] ^= shifted;
        state[3] = rotate(state[3], 45);
        memcpy(target + done, &word, size - done < 8 ? size - done : 8);
    }
}

static uint32_t random_get(const uint64_t *a) {
    uint8_t *target = guest(a[0], a[1]);
    if (target) fill_with_random(target, a[1]);
    return target ? 0 : error_fault;
}

static uint32_t proc_exit(const uint64_t *a) {
    finish(ending_exited | (a[0] > 255 ? 255 : (uint32_t)a[0]));
}

static uint32_t proc_raise(const uint64_t *a) { return (void)a, error_notsup; }
static uint32_t sched_yield(const uint64_t *a) { return (void)a, 0; }

const wasi_function wasi_common[] = {
    {"args_get", "ii", args_get},
    {"args_sizes_get", "ii", args_sizes_get},
    {"clock_res_get", "ii", clock_res_get},
    {"environ_get", "ii", environ_get},
    {"environ_sizes_get", "ii", environ_sizes_get},
    {"proc_exit", "i", proc_exit},
    {"proc_raise", "i", proc_raise},
    {"random_get", "ii", random_get},
    {"sched_yield", "", sched_yield},
    {NULL, NULL, NULL},
};
