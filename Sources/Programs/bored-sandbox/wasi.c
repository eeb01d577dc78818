// A deterministic WASI preview 1 that makes no system calls. wasm-1.md specifies each function.
//
// Descriptor 3 is an empty, read-only root directory. Without one, a guest's C library would refuse
// to open files by itself, and the task's result could not say that the guest had tried.
#include "sandbox.h"

#include <string.h>

enum {
    error_badf = 8, error_fault = 21, error_inval = 28, error_noent = 44, error_notsock = 57,
    error_notsup = 58, error_rofs = 69, error_spipe = 70,
};
enum { standard_input, standard_output, standard_error, root_directory };
enum { clock_count = 4, vector_count_maximum = 1024 };

static uint64_t input_position;

// The host address of a range of the guest's memory, or NULL if the range is out of bounds.
static uint8_t *guest(uint64_t address, uint64_t size) {
    return task.memory && address + size <= task.memory_size ? task.memory + address : NULL;
}

static uint32_t put(uint64_t address, const void *bytes, size_t size) {
    uint8_t *target = guest(address, size);
    if (target) memcpy(target, bytes, size);
    return target ? 0 : error_fault;
}

static uint32_t put32(uint64_t address, uint32_t value) { return put(address, &value, 4); }
static uint32_t put64(uint64_t address, uint64_t value) { return put(address, &value, 8); }

// The host address and size of entry `index` of the guest's iovec array, or NULL.
static uint8_t *buffer(uint64_t array, uint64_t index, size_t *size) {
    uint32_t entry[2];
    const uint8_t *source = guest(array + 8 * index, 8);
    if (!source) return NULL;
    memcpy(entry, source, 8);
    *size = entry[1];
    return guest(entry[0], entry[1]);
}

static uint32_t args_sizes_get(const uint64_t *a) {
    uint32_t count = 0;
    for (size_t index = 0; index < task.request.arguments_size; index++)
        count += task.arguments[index] == 0;
    return put32(a[0], count) ?: put32(a[1], (uint32_t)task.request.arguments_size);
}

static uint32_t args_get(const uint64_t *a) {
    uint32_t error = put(a[1], task.arguments, task.request.arguments_size);
    for (size_t index = 0, count = 0; index < task.request.arguments_size && !error; index++)
        if (index == 0 || task.arguments[index - 1] == 0)
            error = put32(a[0] + 4 * count++, (uint32_t)(a[1] + index));
    return error;
}

static uint32_t environ_sizes_get(const uint64_t *a) { return put32(a[0], 0) ?: put32(a[1], 0); }

static uint32_t clock_res_get(const uint64_t *a) {
    return a[0] < clock_count ? put64(a[1], 1) : error_inval;
}

static uint32_t clock_time_get(const uint64_t *a) {
    return a[0] < clock_count ? put64(a[2], 0) : error_inval;
}

static uint64_t rotate(uint64_t value, int count) { return value << count | value >> (64 - count); }

// xoshiro256** (Blackman and Vigna, 2018), whose first state is the task's ID.
static uint32_t random_get(const uint64_t *a) {
    uint8_t *target = guest(a[0], a[1]);
    if (!target) return error_fault;
    uint64_t *state = task.request.seed;
    for (uint64_t done = 0; done < a[1]; done += 8) {
        uint64_t word = rotate(state[1] * 5, 7) * 9, shifted = state[1] << 17;
        state[2] ^= state[0];
        state[3] ^= state[1];
        state[1] ^= state[2];
        state[0] ^= state[3];
        state[2] ^= shifted;
        state[3] = rotate(state[3], 45);
        memcpy(target + done, &word, a[1] - done < 8 ? a[1] - done : 8);
    }
    return 0;
}

// Copies standard input from `position` to the guest. Reads are short only at the input's end.
static uint32_t read_input(const uint64_t *a, uint64_t *position, uint64_t count_address) {
    if (a[0] != standard_input) return error_badf;
    if (a[2] > vector_count_maximum) return error_inval;
    uint64_t start = *position, end = task.request.input_size;
    for (uint64_t index = 0; index < a[2]; index++) {
        size_t size;
        uint8_t *target = buffer(a[1], index, &size);
        if (!target) return error_fault;
        if (*position >= end) continue;
        if (size > end - *position) size = end - *position;
        memcpy(target, task.input + *position, size);
        *position += size;
    }
    return put32(count_address, (uint32_t)(*position - start));
}

static uint32_t fd_read(const uint64_t *a) { return read_input(a, &input_position, a[3]); }
static uint32_t fd_pread(const uint64_t *a) { return read_input(a, &(uint64_t){a[3]}, a[4]); }

static uint32_t fd_write(const uint64_t *a) {
    if (a[0] != standard_output && a[0] != standard_error) return error_badf;
    if (a[2] > vector_count_maximum) return error_inval;
    shared_result *result = task.result;
    uint32_t total = 0;
    for (uint64_t index = 0; index < a[2]; index++) {
        size_t size;
        const uint8_t *source = buffer(a[1], index, &size);
        if (!source) return error_fault;
        if (a[0] == standard_error) {
            if (result->logged_size + size > error_output_size_maximum)
                finish(ending_error_output_too_long);
            append_log(source, size);
        } else {
            if (result->output_size + size > task.request.output_size)
                finish(ending_output_too_long);
            memcpy(result->output + result->output_size, source, size);
            result->output_size += size;
        }
        total += (uint32_t)size;
    }
    return put32(a[3], total);
}

static uint32_t succeed(const uint64_t *a) { return (void)a, 0; }
static uint32_t ignore(const uint64_t *a) { return a[0] <= root_directory ? 0 : error_badf; }
static uint32_t unsupported(const uint64_t *a) { return ignore(a) ?: error_notsup; }
static uint32_t unseekable(const uint64_t *a) { return ignore(a) ?: error_spipe; }

static uint32_t fd_seek(const uint64_t *a) {
    if (a[0] != standard_input) return unseekable(a);
    uint64_t origins[] = {0, input_position, task.request.input_size};
    if (a[2] > 2 || (int64_t)(origins[a[2]] + a[1]) < 0) return error_inval;
    input_position = origins[a[2]] + a[1];
    return put64(a[3], input_position);
}

static uint32_t fd_tell(const uint64_t *a) { return fd_seek((uint64_t[]){a[0], 0, 1, a[1]}); }

// Standard input is a regular file. The outputs are of unknown type, as pipes are.
static const uint8_t file_types[] = {4, 0, 0, 3};

static uint32_t fd_fdstat_get(const uint64_t *a) {
    enum { read = 1 << 1, seek = 1 << 2, tell = 1 << 5, write = 1 << 6, all = (1 << 30) - 1 };
    static const uint64_t rights[] = {read | seek | tell, write, write, all};
    if (ignore(a)) return error_badf;
    uint64_t status[] = {file_types[a[0]], rights[a[0]], a[0] == root_directory ? all : 0};
    return put(a[1], status, sizeof status);
}

static uint32_t fd_filestat_get(const uint64_t *a) {
    if (ignore(a)) return error_badf;
    uint64_t size = a[0] == standard_input ? task.request.input_size : 0;
    uint64_t status[8] = {0, 0, file_types[a[0]], 1, size};
    return put(a[1], status, sizeof status);
}

static uint32_t fd_prestat_get(const uint64_t *a) {
    return a[0] == root_directory ? put(a[1], (uint32_t[]){0, 1}, 8) : error_badf;
}

static uint32_t fd_prestat_dir_name(const uint64_t *a) {
    return a[0] != root_directory ? error_badf : a[2] < 1 ? error_inval : put(a[1], "/", 1);
}

static uint32_t fd_readdir(const uint64_t *a) {
    return a[0] == root_directory ? put32(a[4], 0) : error_badf;
}

static uint32_t deny_file(uint64_t directory, uint32_t error) {
    task.denied |= denied_files;
    return directory == root_directory ? error : error_badf;
}

static uint32_t find_path(const uint64_t *a) { return deny_file(a[0], error_noent); }
static uint32_t create_path(const uint64_t *a) { return deny_file(a[0], error_rofs); }
static uint32_t path_symlink(const uint64_t *a) { return deny_file(a[2], error_rofs); }
static uint32_t path_open(const uint64_t *a) { return a[4] & 1 ? create_path(a) : find_path(a); }

static uint32_t deny_socket(const uint64_t *a) {
    task.denied |= denied_sockets;
    return ignore(a) ?: error_notsock;
}

// Reports every subscription as ready, so a guest that sleeps goes on at once.
static uint32_t poll_oneoff(const uint64_t *a) {
    if (a[2] == 0 || a[2] > vector_count_maximum) return error_inval;
    for (uint64_t index = 0; index < a[2]; index++) {
        const uint8_t *subscription = guest(a[0] + 48 * index, 48);
        if (!subscription) return error_fault;
        uint8_t event[32] = {[10] = subscription[8]};
        memcpy(event, subscription, 8);
        if (put(a[1] + 32 * index, event, sizeof event)) return error_fault;
    }
    return put32(a[3], (uint32_t)a[2]);
}

static uint32_t proc_exit(const uint64_t *a) {
    finish(ending_exited | (a[0] > 255 ? 255 : (uint32_t)a[0]));
}

static uint32_t proc_raise(const uint64_t *a) { return (void)a, error_notsup; }

const wasi_function wasi_functions[] = {
    {"args_get", "ii", args_get},
    {"args_sizes_get", "ii", args_sizes_get},
    {"clock_res_get", "ii", clock_res_get},
    {"clock_time_get", "iIi", clock_time_get},
    {"environ_get", "ii", succeed},
    {"environ_sizes_get", "ii", environ_sizes_get},
    {"fd_advise", "iIIi", ignore},
    {"fd_allocate", "iII", unsupported},
    {"fd_close", "i", ignore},
    {"fd_datasync", "i", ignore},
    {"fd_fdstat_get", "ii", fd_fdstat_get},
    {"fd_fdstat_set_flags", "ii", ignore},
    {"fd_fdstat_set_rights", "iII", unsupported},
    {"fd_filestat_get", "ii", fd_filestat_get},
    {"fd_filestat_set_size", "iI", unsupported},
    {"fd_filestat_set_times", "iIIi", unsupported},
    {"fd_pread", "iiiIi", fd_pread},
    {"fd_prestat_dir_name", "iii", fd_prestat_dir_name},
    {"fd_prestat_get", "ii", fd_prestat_get},
    {"fd_pwrite", "iiiIi", unseekable},
    {"fd_read", "iiii", fd_read},
    {"fd_readdir", "iiiIi", fd_readdir},
    {"fd_renumber", "ii", unsupported},
    {"fd_seek", "iIii", fd_seek},
    {"fd_sync", "i", ignore},
    {"fd_tell", "ii", fd_tell},
    {"fd_write", "iiii", fd_write},
    {"path_create_directory", "iii", create_path},
    {"path_filestat_get", "iiiii", find_path},
    {"path_filestat_set_times", "iiiiIIi", find_path},
    {"path_link", "iiiiiii", find_path},
    {"path_open", "iiiiiIIii", path_open},
    {"path_readlink", "iiiiii", find_path},
    {"path_remove_directory", "iii", find_path},
    {"path_rename", "iiiiii", find_path},
    {"path_symlink", "iiiii", path_symlink},
    {"path_unlink_file", "iii", find_path},
    {"poll_oneoff", "iiii", poll_oneoff},
    {"proc_exit", "i", proc_exit},
    {"proc_raise", "i", proc_raise},
    {"random_get", "ii", random_get},
    {"sched_yield", "", succeed},
    {"sock_accept", "iii", deny_socket},
    {"sock_recv", "iiiiii", deny_socket},
    {"sock_send", "iiiii", deny_socket},
    {"sock_shutdown", "ii", deny_socket},
    {NULL, NULL, NULL},
};
