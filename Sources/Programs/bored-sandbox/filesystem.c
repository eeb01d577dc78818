// Nodes, directories and the resolution of paths.
#include "filesystem.h"
#include "wasi.h"

#include <stdlib.h>
#include <string.h>

enum { entry_count_maximum = 1 << 16, space_maximum = 256 << 20, link_count_maximum = 32 };

node *root;
// The entries of all directories, by the hash of their directory and name.
static entry *buckets[entry_count_maximum];
static size_t entry_count, used_space;
static uint64_t last_number, last_cookie = 2;

node *new_node(uint8_t type) {
    node *item = reallocate(NULL, sizeof *item);
    uint64_t now = real_time();
    *item = (node){.type = type, .number = ++last_number, .access_time = now,
        .modification_time = now};
    return item;
}

void release_node(node *item) {
    if (item->link_count > 0 || item->open_count > 0) return;
    if (item->is_changed) {
        used_space -= item->size;
        free(item->bytes);
    }
    free(item);
}

void resize_node(node *file, uint64_t size) {
    size_t others = used_space - (file->is_changed ? file->size : 0);
    if (size > space_maximum - others) finish(ending_file_system_full);
    used_space = others + size;
    if (!file->is_changed || size > file->capacity || size < file->capacity / 2) {
        file->capacity = size + size / 4;
        uint8_t *bytes = reallocate(file->is_changed ? file->bytes : NULL, file->capacity);
        size_t kept = size < file->size ? size : file->size;
        if (!file->is_changed && kept) memcpy(bytes, file->bytes, kept);
        file->bytes = bytes;
    }
    if (size > file->size) memset(file->bytes + file->size, 0, size - file->size);
    file->size = size;
    file->is_changed = true;
    file->modification_time = real_time();
}

// FNV-1a. A guest that makes names collide only uses up its CPU time.
static entry **bucket(const node *directory, const uint8_t *name, size_t name_size) {
    uint32_t hash = 2166136261u ^ (uint32_t)directory->number;
    for (size_t index = 0; index < name_size; index++) hash = (hash ^ name[index]) * 16777619u;
    return &buckets[(hash ^ hash >> 16) % entry_count_maximum];
}

entry *find_entry(const node *directory, const uint8_t *name, size_t name_size) {
    entry *item = *bucket(directory, name, name_size);
    while (item && (item->directory != directory || item->name_size != name_size
        || memcmp(item->name, name, name_size) != 0))
        item = item->next_in_bucket;
    return item;
}

entry *add_entry(node *directory, const uint8_t *name, size_t name_size, node *target) {
    if (++entry_count > entry_count_maximum) finish(ending_file_system_full);
    entry *item = reallocate(NULL, sizeof *item + name_size);
    entry **head = bucket(directory, name, name_size);
    *item = (entry){.directory = directory, .target = target, .previous = directory->last,
        .next_in_bucket = *head, .cookie = ++last_cookie, .is_new = true, .name_size = name_size};
    memcpy(item->name, name, name_size);
    *(directory->last ? &directory->last->next : &directory->first) = item;
    *head = directory->last = item;
    directory->modification_time = real_time();
    target->link_count++;
    if (target->type == type_directory) target->parent = directory;
    return item;
}

void remove_entry(entry *old) {
    node *directory = old->directory, *target = old->target;
    entry **link = bucket(directory, old->name, old->name_size);
    while (*link != old) link = &(*link)->next_in_bucket;
    *link = old->next_in_bucket;
    *(old->previous ? &old->previous->next : &directory->first) = old->next;
    *(old->next ? &old->next->previous : &directory->last) = old->previous;
    directory->modification_time = real_time();
    entry_count--;
    free(old);
    if (--target->link_count == 0) target->parent = NULL;
    release_node(target);
}

// Whether the text is UTF-8 without NUL.
bool is_valid_text(span text) {
    static const uint32_t least[] = {1, 0x80, 0x800, 0x10000};
    for (size_t at = 0; at < text.size;) {
        uint8_t first = text.bytes[at++];
        size_t more = first < 0x80 ? 0 : first < 0xE0 ? 1 : first < 0xF0 ? 2 : 3;
        if ((first >= 0x80 && first < 0xC0) || first > 0xF4 || more > text.size - at) return false;
        uint32_t scalar = more ? first & (0x3F >> more) : first;
        for (size_t index = 0; index < more; index++) {
            if ((text.bytes[at] & 0xC0) != 0x80) return false;
            scalar = scalar << 6 | (text.bytes[at++] & 0x3F);
        }
        if (scalar < least[more] || scalar > 0x10FFFF || scalar >> 11 == 0x1B) return false;
    }
    return true;
}

// Looks up one name of a path in `found->directory`.
static uint32_t look_up(const node *base, span name, place *found) {
    node *directory = found->directory;
    if (directory->type != type_directory) return error_notdir;
    if (!directory->parent) return error_noent;
    if (name.size > name_size_maximum) return error_nametoolong;
    if (name.size <= 2 && memcmp(name.bytes, "..", name.size) == 0) {
        if (name.size == 2 && directory == base && base != root) return error_notcapable;
        *found = (place){directory, name.size == 2 ? directory->parent : directory, NULL, 0, 0, ""};
        return 0;
    }
    found->entry = find_entry(directory, name.bytes, name.size);
    found->target = found->entry ? found->entry->target : NULL;
    found->name_size = name.size;
    memcpy(found->name, name.bytes, name.size);
    return 0;
}

uint32_t resolve(node *base, span path, bool follows_last_link, place *found) {
    if (path.size > path_size_maximum) return error_nametoolong;
    if (!is_valid_text(path)) return error_ilseq;
    if (path.size == 0) return error_noent;
    if (path.bytes[0] == '/') return error_notcapable;
    // The rest of the path is at the end of this buffer, and links' targets go before it.
    static uint8_t buffer[(link_count_maximum + 1) * path_size_maximum];
    uint8_t *end = buffer + sizeof buffer, *rest = memcpy(end - path.size, path.bytes, path.size);
    found->directory = base;
    for (int link_count = 0;;) {
        uint8_t *slash = memchr(rest, '/', (size_t)(end - rest)) ?: end, *next = slash;
        while (next < end && *next == '/') next++;
        uint32_t error = look_up(base, (span){rest, (size_t)(slash - rest)}, found);
        if (error) return error;
        node *target = found->target;
        found->ends_in_slash = slash < end;
        if (target && target->type == type_link && (next < end || follows_last_link)) {
            if (++link_count > link_count_maximum) return error_loop;
            rest = memcpy(slash - target->size, target->bytes, target->size);
        } else if (next == end) {
            return 0;
        } else if (!target) {
            return error_noent;
        } else {
            found->directory = target;
            rest = next;
        }
    }
}
