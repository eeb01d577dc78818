// A deterministic WASI preview 1 that makes no system calls. The profiles specify each function.
#ifndef BORED_WASI_H
#define BORED_WASI_H

#include "sandbox.h"

enum {
    error_access = 2, error_badf = 8, error_exist = 20, error_fault = 21, error_ilseq = 25,
    error_inval = 28, error_isdir = 31, error_loop = 32, error_mfile = 33, error_nametoolong = 37,
    error_noent = 44, error_notdir = 54, error_notempty = 55, error_notsock = 57,
    error_notsup = 58, error_perm = 63, error_rofs = 69, error_spipe = 70, error_notcapable = 76,
};
enum { standard_input, standard_output, standard_error, root_directory };
enum { clock_count = 4, vector_count_maximum = 1024 };

// `parameters` has an `i` for each i32 and an `I` for each i64.
typedef struct {
    const char *name, *parameters;
    uint32_t (*call)(const uint64_t *arguments);
} wasi_function;

// Each list ends with an entry without a name. wasm-1 has the first two, and wasm-2 all but the
// first.
extern const wasi_function wasi_1[], wasi_common[], wasi_clocks[], wasi_descriptors[], wasi_paths[];

// wasi_common.c: the host address of a range of the guest's memory, or NULL if it is out of bounds.
uint8_t *guest(uint64_t address, uint64_t size);
// The host address and size of entry `index` of the guest's iovec array, or NULL.
uint8_t *guest_buffer(uint64_t array, uint64_t index, size_t *size);
// Write to the guest's memory, and return 0 or EFAULT.
uint32_t put(uint64_t address, const void *bytes, size_t size);
uint32_t put32(uint64_t address, uint32_t value);
uint32_t put64(uint64_t address, uint64_t value);
void fill_with_random(uint8_t *target, size_t size);

// wasi_clocks.c: the guest's real time, in nanoseconds since 1970.
uint64_t real_time(void);

#endif
