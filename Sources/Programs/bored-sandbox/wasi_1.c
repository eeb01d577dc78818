// The WASI functions of wasm-1, which has no files and whose clocks stand still.
//
// Descriptor 3 is an empty, read-only root directory. Without one, a guest's C library would refuse
// to open files by itself, and the task's result could not say that the guest had tried.
#include "wasi.h"

#include <string.h>

static uint64_t input_position;

static uint32_t clock_time_get(const uint64_t *a) {
    return a[0] < clock_count ? put64(a[2], 0) : error_inval;
}

// Copies standard input from `position` to the guest. Reads are short only at the input's end.
static uint32_t read_input(const uint64_t *a, uint64_t *position, uint64_t count_address) {
    if (a[0] != standard_input) return error_badf;
    if (a[2] > vector_count_maximum) return error_inval;
    uint64_t start = *position, end = task.parts[part_input].size;
    for (uint64_t index = 0; index < a[2]; index++) {
        size_t size;
        uint8_t *target = guest_buffer(a[1], index, &size);
        if (!target) return error_fault;
        if (*position >= end) continue;
        if (size > end - *position) size = end - *position;
        memcpy(target, task.parts[part_input].bytes + *position, size);
        *position += size;
    }
    return put32(count_address, (uint32_t)(*position - start));
}

static uint32_t fd_read(const uint64_t *a) { return read_input(a, &input_position, a[3]); }
static uint32_t fd_pread(const uint64_t *a) { return read_input(a, &(uint64_t){a[3]}, a[4]); }

static uint32_t fd_write(const uint64_t *a) {
    if (a[0] != standard_output && a[0] != standard_error) return error_badf;
    if (a[2] > vector_count_maximum) return error_inval;
    uint32_t total = 0;
    for (uint64_t index = 0; index < a[2]; index++) {
        size_t size;
        const uint8_t *source = guest_buffer(a[1], index, &size);
        if (!source) return error_fault;
        (a[0] == standard_error ? append_error : append_output)(source, size);
        total += (uint32_t)size;
    }
    return put32(a[3], total);
}

static uint32_t ignore(const uint64_t *a) { return a[0] <= root_directory ? 0 : error_badf; }
static uint32_t unsupported(const uint64_t *a) { return ignore(a) ?: error_notsup; }
static uint32_t unseekable(const uint64_t *a) { return ignore(a) ?: error_spipe; }

static uint32_t fd_seek(const uint64_t *a) {
    if (a[0] != standard_input) return unseekable(a);
    uint64_t origins[] = {0, input_position, task.parts[part_input].size};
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
    uint64_t size = a[0] == standard_input ? task.parts[part_input].size : 0;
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

const wasi_function wasi_1[] = {
    {"clock_time_get", "iIi", clock_time_get},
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
    {"sock_accept", "iii", deny_socket},
    {"sock_recv", "iiiiii", deny_socket},
    {"sock_send", "iiiii", deny_socket},
    {"sock_shutdown", "ii", deny_socket},
    {NULL, NULL, NULL},
};
