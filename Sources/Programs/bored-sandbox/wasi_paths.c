// The WASI functions of wasm-2 that take paths.
#include "descriptors.h"
#include "wasi.h"

#include <string.h>

enum { open_create = 1, open_directory = 2, open_exclusive = 4, open_truncate = 8 };

// Resolves the path that `a` points to, as an address and a size, from a directory's descriptor.
static uint32_t locate(uint64_t base, const uint64_t *a, bool follows_last_link, place *found) {
    descriptor *open = find_descriptor(base);
    if (!open) return error_badf;
    span path = {guest(a[0], a[1]), a[1]};
    return path.bytes ? resolve(open->target, path, follows_last_link, found) : error_fault;
}

static uint32_t require_target(const place *found) {
    if (!found->target) return error_noent;
    return found->ends_in_slash && found->target->type != type_directory ? error_notdir : 0;
}

// Like `locate`, for a path that must exist.
static uint32_t find(uint64_t base, const uint64_t *a, bool follows_last_link, place *found) {
    return locate(base, a, follows_last_link, found) ?: require_target(found);
}

// Like `locate`, for the path of a new link.
static uint32_t find_free(uint64_t base, const uint64_t *a, place *found) {
    return locate(base, a, false, found)
        ?: found->target ? error_exist : found->ends_in_slash ? error_noent : 0;
}

// Passes on an error, and remembers a missing path, or the directory of one that was to be created.
static uint32_t noting(uint32_t error, uint64_t base, const uint64_t *a, bool is_creating) {
    if (error != error_noent || find_descriptor(base)->target != root) return error;
    span path = {guest(a[0], a[1]), a[1]};
    if (is_creating) {
        const uint8_t *slash = memrchr(path.bytes, '/', path.size);
        path.size = slash ? (size_t)(slash - path.bytes) : 0;
    }
    note_missing_path(path);
    return error;
}

static node *add(const place *at, node *target) {
    return add_entry(at->directory, at->name, at->name_size, target)->target;
}

// Why `path_open` can't open what a path has led to, if it can't.
static uint32_t check_open(const place *found, uint64_t flags, uint64_t rights) {
    if (flags & open_create && flags & open_directory) return error_inval;
    if (!found->target) {
        return !(flags & open_create) ? error_noent : found->ends_in_slash ? error_isdir : 0;
    }
    if (flags & open_create && flags & open_exclusive) return error_exist;
    if (found->target->type == type_link) return error_loop;
    if (found->target->type == type_directory)
        return flags & (open_create | open_truncate) || rights & right_write ? error_isdir : 0;
    return flags & open_directory || found->ends_in_slash ? error_notdir : 0;
}

static uint32_t path_open(const uint64_t *a) {
    place found;
    bool is_creating = a[4] & open_create, is_exclusive = is_creating && a[4] & open_exclusive;
    uint32_t error = locate(a[0], a + 2, a[1] & 1 && !is_exclusive, &found)
        ?: check_open(&found, a[4], a[5]);
    if (error) return noting(error, a[0], a + 2, is_creating);
    if (!guest(a[8], 4)) return error_fault;
    if (!has_free_descriptor()) return error_mfile;
    node *target = found.target ?: add(&found, new_node(type_file));
    if (!found.target && !(a[4] & (open_truncate | open_exclusive)))
        noting(error_noent, a[0], a + 2, false);
    if (a[4] & open_truncate && target->type == type_file) resize_node(target, 0);
    return put32(a[8], open_descriptor(target, a[5], a[7] & 31));
}

static uint32_t path_filestat_get(const uint64_t *a) {
    place found;
    return noting(find(a[0], a + 2, a[1] & 1, &found), a[0], a + 2, false)
        ?: put_status(a[4], found.target);
}

static uint32_t path_filestat_set_times(const uint64_t *a) {
    place found;
    return find(a[0], a + 2, a[1] & 1, &found) ?: set_times(found.target, a[4], a[5], a[6]);
}

static uint32_t path_create_directory(const uint64_t *a) {
    place found;
    uint32_t error = locate(a[0], a + 1, false, &found) ?: found.target ? error_exist : 0;
    if (!error) add(&found, new_node(type_directory));
    return error;
}

static uint32_t path_remove_directory(const uint64_t *a) {
    place found;
    uint32_t error = find(a[0], a + 1, false, &found)
        ?: found.target->type != type_directory ? error_notdir
        : !found.entry ? error_inval : found.target->first ? error_notempty : 0;
    if (!error) remove_entry(found.entry);
    return error;
}

static uint32_t path_unlink_file(const uint64_t *a) {
    place found;
    uint32_t error = find(a[0], a + 1, false, &found)
        ?: found.target->type == type_directory ? error_isdir : 0;
    if (!error) remove_entry(found.entry);
    return error;
}

static uint32_t path_link(const uint64_t *a) {
    place old, new;
    if (a[1] & 1) return error_inval;
    uint32_t error = find(a[0], a + 2, false, &old) ?: find_free(a[4], a + 5, &new)
        ?: old.target->type == type_directory ? error_perm : 0;
    if (!error) add(&new, old.target);
    return error;
}

static uint32_t path_symlink(const uint64_t *a) {
    span target = {guest(a[0], a[1]), a[1]};
    if (!target.bytes) return error_fault;
    place new;
    uint32_t error = target.size > path_size_maximum ? error_nametoolong
        : !is_valid_text(target) ? error_ilseq : target.size == 0 ? error_noent
        : target.bytes[0] == '/' ? error_perm : find_free(a[2], a + 3, &new);
    if (error) return error;
    node *link = add(&new, new_node(type_link));
    resize_node(link, target.size);
    memcpy(link->bytes, target.bytes, target.size);
    return 0;
}

static uint32_t path_readlink(const uint64_t *a) {
    place found;
    uint32_t error = find(a[0], a + 1, false, &found)
        ?: found.target->type != type_link ? error_inval : 0;
    if (error) return error;
    size_t size = found.target->size < a[4] ? found.target->size : a[4];
    return put(a[3], found.target->bytes, size) ?: put32(a[5], (uint32_t)size);
}

// Why a node can't be moved to a place, if it can't.
static uint32_t check_move(const node *moved, const place *new) {
    bool is_directory = moved->type == type_directory;
    if (!is_directory && new->ends_in_slash) return error_notdir;
    for (const node *above = new->directory; above != root; above = above->parent)
        if (above == moved) return error_inval;
    if (!new->target) return 0;
    if (new->target->type != type_directory) return is_directory ? error_notdir : 0;
    return !is_directory ? error_isdir : new->target->first ? error_notempty : 0;
}

static uint32_t path_rename(const uint64_t *a) {
    place old, new;
    uint32_t error = find(a[0], a + 1, false, &old) ?: locate(a[3], a + 4, false, &new)
        ?: !old.entry || new.name_size == 0 ? error_inval : 0;
    if (error || old.target == new.target) return error;
    if ((error = check_move(old.target, &new))) return error;
    if (new.entry) remove_entry(new.entry);
    add(&new, old.target);
    remove_entry(old.entry);
    return 0;
}

const wasi_function wasi_paths[] = {
    {"path_create_directory", "iii", path_create_directory},
    {"path_filestat_get", "iiiii", path_filestat_get},
    {"path_filestat_set_times", "iiiiIIi", path_filestat_set_times},
    {"path_link", "iiiiiii", path_link},
    {"path_open", "iiiiiIIii", path_open},
    {"path_readlink", "iiiiii", path_readlink},
    {"path_remove_directory", "iii", path_remove_directory},
    {"path_rename", "iiiiii", path_rename},
    {"path_symlink", "iiiii", path_symlink},
    {"path_unlink_file", "iii", path_unlink_file},
    {NULL, NULL, NULL},
};
