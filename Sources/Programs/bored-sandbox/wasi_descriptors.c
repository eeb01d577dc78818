// The WASI functions of wasm-2 that work on open descriptors.
#include "descriptors.h"
#include "wasi.h"

#include <string.h>

enum { descriptor_count = 1024 };

// The rights that WASI defines for files, and for directories.
static const uint64_t file_rights = 0x8E001FF, directory_rights = 0x7B7FE00;
// Seeking and telling, which a stream lacks.
static const uint64_t position_rights = 1 << 2 | 1 << 5;

static descriptor descriptors[descriptor_count];

descriptor *find_descriptor(uint64_t number) {
    return number < descriptor_count && descriptors[number].target ? &descriptors[number] : NULL;
}

static uint32_t first_free(void) {
    uint32_t number = 0;
    while (find_descriptor(number)) number++;
    return number;
}

bool has_free_descriptor(void) { return first_free() < descriptor_count; }

uint32_t open_descriptor(node *target, uint64_t rights, uint16_t flags) {
    uint32_t number = first_free();
    descriptor *opened = &descriptors[number];
    *opened = (descriptor){.target = target, .flags = flags};
    target->open_count++;
    if (target->type == type_directory) {
        opened->rights = directory_rights;
        opened->inherited_rights = directory_rights | file_rights;
        return number;
    }
    opened->rights = file_rights & ~(target->type == type_unknown ? position_rights : 0);
    if (!(rights & right_write)) opened->rights &= ~(uint64_t)right_write;
    else if (!(rights & right_read)) opened->rights &= ~(uint64_t)right_read;
    return number;
}

void open_first_descriptors(void) {
    node *streams[3];
    create_file_system(streams);
    for (int stream = 0; stream < 3; stream++)
        open_descriptor(streams[stream], stream ? right_write : right_read, 0);
    descriptors[open_descriptor(root, 0, 0)].is_preopened = true;
}

static uint32_t fd_close(const uint64_t *a) {
    descriptor *open = find_descriptor(a[0]);
    if (!open) return error_badf;
    open->target->open_count--;
    release_node(open->target);
    open->target = NULL;
    return 0;
}

static uint32_t fd_renumber(const uint64_t *a) {
    descriptor *from = find_descriptor(a[0]), *to = find_descriptor(a[1]);
    if (!from || !to) return error_badf;
    if (from == to) return 0;
    fd_close(a + 1);
    *to = *from;
    from->target = NULL;
    return 0;
}

// Reading and writing

static size_t read_bytes(const node *source, uint64_t position, uint8_t *target, size_t size) {
    if (source->type == type_file) {
        if (position >= source->size) return 0;
        if (size > source->size - position) size = source->size - position;
        memcpy(target, source->bytes + position, size);
        return size;
    }
    if (source->device == device_zero) memset(target, 0, size);
    else if (source->device == device_random) fill_with_random(target, size);
    else return 0;
    return size;
}

static void write_bytes(node *target, uint64_t position, const uint8_t *source, size_t size) {
    if (target->type == type_file && size > 0) {
        resize_node(target, position + size > target->size ? position + size : target->size);
        memcpy(target->bytes + position, source, size);
    }
    if (target->device == device_output) append_output(source, size);
    if (target->device == device_error) append_error(source, size);
}

// Reads or writes the iovecs that the arguments name, at `offset` or else at the descriptor's
// position.
static uint32_t transfer(const uint64_t *a, uint64_t right, const uint64_t *offset, uint64_t out) {
    descriptor *open = find_descriptor(a[0]);
    if (!open) return error_badf;
    node *target = open->target;
    if (target->type == type_directory && right == right_read) return error_isdir;
    if (!(open->rights & right)) return error_badf;
    if (offset && target->type == type_unknown) return error_spipe;
    if (a[2] > vector_count_maximum || (offset && *offset > INT64_MAX)) return error_inval;
    if (!offset && right == right_write && open->flags & flag_append) open->position = target->size;
    uint64_t start = offset ? *offset : open->position, total = 0;
    for (uint64_t index = 0; index < a[2]; index++) {
        size_t size;
        uint8_t *buffer = guest_buffer(a[1], index, &size);
        if (!buffer) return error_fault;
        if (total + size > UINT32_MAX) break;
        if (right == right_write) write_bytes(target, start + total, buffer, size);
        else size = read_bytes(target, start + total, buffer, size);
        total += size;
    }
    if (!offset && target->type == type_file) open->position += total;
    return put32(out, (uint32_t)total);
}

static uint32_t fd_read(const uint64_t *a) { return transfer(a, right_read, NULL, a[3]); }
static uint32_t fd_write(const uint64_t *a) { return transfer(a, right_write, NULL, a[3]); }
static uint32_t fd_pread(const uint64_t *a) { return transfer(a, right_read, &a[3], a[4]); }
static uint32_t fd_pwrite(const uint64_t *a) { return transfer(a, right_write, &a[3], a[4]); }

static uint32_t fd_seek(const uint64_t *a) {
    descriptor *open = find_descriptor(a[0]);
    if (!open || open->target->type == type_directory) return error_badf;
    if (open->target->type == type_unknown) return error_spipe;
    uint64_t origins[] = {0, open->position, open->target->size};
    if (a[2] > 2 || origins[a[2]] + a[1] > INT64_MAX) return error_inval;
    open->position = origins[a[2]] + a[1];
    return put64(a[3], open->position);
}

static uint32_t fd_tell(const uint64_t *a) { return fd_seek((uint64_t[]){a[0], 0, 1, a[1]}); }

static uint32_t set_size(uint64_t number, uint64_t size, bool only_grows) {
    descriptor *open = find_descriptor(number);
    if (!open || !(open->rights & right_write)) return error_badf;
    if (open->target->type != type_file || size > INT64_MAX) return error_inval;
    if (!only_grows || size > open->target->size) resize_node(open->target, size);
    return 0;
}

static uint32_t fd_filestat_set_size(const uint64_t *a) { return set_size(a[0], a[1], false); }

static uint32_t fd_allocate(const uint64_t *a) {
    return set_size(a[0], (a[1] | a[2]) > INT64_MAX ? UINT64_MAX : a[1] + a[2], true);
}

// Attributes

uint32_t put_status(uint64_t address, const node *target) {
    uint64_t status[] = {1, target->number, target->type, target->link_count, target->size,
        target->access_time, target->modification_time, target->modification_time};
    return put(address, status, sizeof status);
}

uint32_t set_times(node *target, uint64_t access_time, uint64_t modification_time, uint64_t flags) {
    if ((flags & 3) == 3 || (flags & 12) == 12 || flags > 15) return error_inval;
    if (flags & 3) target->access_time = flags & 1 ? access_time : real_time();
    if (flags & 12) target->modification_time = flags & 4 ? modification_time : real_time();
    return 0;
}

static uint32_t fd_filestat_get(const uint64_t *a) {
    descriptor *open = find_descriptor(a[0]);
    return open ? put_status(a[1], open->target) : error_badf;
}

static uint32_t fd_filestat_set_times(const uint64_t *a) {
    descriptor *open = find_descriptor(a[0]);
    return open ? set_times(open->target, a[1], a[2], a[3]) : error_badf;
}

static uint32_t fd_fdstat_get(const uint64_t *a) {
    descriptor *open = find_descriptor(a[0]);
    if (!open) return error_badf;
    uint64_t status[] = {
        open->target->type | (uint64_t)open->flags << 16, open->rights, open->inherited_rights};
    return put(a[1], status, sizeof status);
}

static uint32_t fd_fdstat_set_flags(const uint64_t *a) {
    descriptor *open = find_descriptor(a[0]);
    if (open) open->flags = a[1] & 31;
    return open ? 0 : error_badf;
}

static uint32_t ignore(const uint64_t *a) { return find_descriptor(a[0]) ? 0 : error_badf; }
static uint32_t unsupported(const uint64_t *a) { return ignore(a) ?: error_notsup; }

static uint32_t deny_socket(const uint64_t *a) {
    task.denied |= denied_sockets;
    // To a program that expects no files, the root's descriptor is not open.
    return ignore(a) ?: descriptors[a[0]].is_preopened ? error_badf : error_notsock;
}

// Directories

static bool is_preopened(uint64_t number) {
    return find_descriptor(number) && descriptors[number].is_preopened;
}

static uint32_t fd_prestat_get(const uint64_t *a) {
    return is_preopened(a[0]) ? put(a[1], (uint32_t[]){0, 1}, 8) : error_badf;
}

static uint32_t fd_prestat_dir_name(const uint64_t *a) {
    return !is_preopened(a[0]) ? error_badf : a[2] < 1 ? error_inval : put(a[1], "/", 1);
}

// Writes as much of a `dirent` and its name as fits in `room`, and returns how much that is.
static size_t list_entry(
    uint8_t *target, size_t room, uint64_t cookie, const node *item, span name) {
    uint8_t record[24 + name_size_maximum];
    memcpy(record, (uint64_t[]){cookie, item->number, name.size | (uint64_t)item->type << 32}, 24);
    memcpy(record + 24, name.bytes, name.size);
    size_t size = 24 + name.size < room ? 24 + name.size : room;
    memcpy(target, record, size);
    return size;
}

static uint32_t fd_readdir(const uint64_t *a) {
    descriptor *open = find_descriptor(a[0]);
    if (!open) return error_badf;
    const node *directory = open->target;
    if (directory->type != type_directory) return error_notdir;
    uint8_t *buffer = guest(a[1], a[2]);
    if (!buffer) return error_fault;
    const entry *shown = directory->first;
    while (shown && shown->is_hidden) shown = shown->next;
    if (directory == root && !shown) note_missing_path((span){(const uint8_t *)".", 1});
    size_t used = 0;
    for (uint64_t count = 1; count <= 2 && directory->parent; count++)
        if (count > a[3])
            used += list_entry(buffer + used, a[2] - used, count,
                count == 1 ? directory : directory->parent, (span){(const uint8_t *)"..", count});
    for (const entry *item = directory->first; item && used < a[2]; item = item->next)
        if (item->cookie > a[3] && !item->is_hidden)
            used += list_entry(buffer + used, a[2] - used, item->cookie, item->target,
                (span){item->name, item->name_size});
    return put32(a[4], (uint32_t)used);
}

const wasi_function wasi_descriptors[] = {
    {"fd_advise", "iIIi", ignore},
    {"fd_allocate", "iII", fd_allocate},
    {"fd_close", "i", fd_close},
    {"fd_datasync", "i", ignore},
    {"fd_fdstat_get", "ii", fd_fdstat_get},
    {"fd_fdstat_set_flags", "ii", fd_fdstat_set_flags},
    {"fd_fdstat_set_rights", "iII", unsupported},
    {"fd_filestat_get", "ii", fd_filestat_get},
    {"fd_filestat_set_size", "iI", fd_filestat_set_size},
    {"fd_filestat_set_times", "iIIi", fd_filestat_set_times},
    {"fd_pread", "iiiIi", fd_pread},
    {"fd_prestat_dir_name", "iii", fd_prestat_dir_name},
    {"fd_prestat_get", "ii", fd_prestat_get},
    {"fd_pwrite", "iiiIi", fd_pwrite},
    {"fd_read", "iiii", fd_read},
    {"fd_readdir", "iiiIi", fd_readdir},
    {"fd_renumber", "ii", fd_renumber},
    {"fd_seek", "iIii", fd_seek},
    {"fd_sync", "i", ignore},
    {"fd_tell", "ii", fd_tell},
    {"fd_write", "iiii", fd_write},
    {"sock_accept", "iii", deny_socket},
    {"sock_recv", "iiiiii", deny_socket},
    {"sock_send", "iiiii", deny_socket},
    {"sock_shutdown", "ii", deny_socket},
    {NULL, NULL, NULL},
};
