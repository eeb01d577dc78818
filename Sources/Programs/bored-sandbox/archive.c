// Fills the file system from a task's archives, and reports what the guest has done to it.
#include "filesystem.h"

#include <string.h>

enum { missing_count_maximum = 8, missing_size_maximum = 200 };

// When the inputs were last changed: at the start of the year 2000.
static const uint64_t input_time = UINT64_C(946684800000000000);

static char missing_paths[missing_count_maximum][missing_size_maximum + 1];
static size_t missing_count;

static node *input_node(uint8_t type, span contents) {
    node *item = new_node(type);
    item->bytes = (uint8_t *)contents.bytes;
    item->size = contents.size;
    item->access_time = item->modification_time = input_time;
    return item;
}

static span take(span *rest, size_t size) {
    if (size > rest->size) finish(ending_invalid_task);
    span start = {rest->bytes, size};
    *rest = (span){rest->bytes + size, rest->size - size};
    return start;
}

// Adds a file, or a directory if the path ends in a slash, along with any missing parents.
static void add_input(span path, span contents, bool is_new) {
    if (path.size == 0 || path.size > path_size_maximum || !is_valid_text(path))
        finish(ending_invalid_task);
    for (node *directory = root; path.size > 0;) {
        const uint8_t *slash = memchr(path.bytes, '/', path.size);
        span name = take(&path, slash ? (size_t)(slash - path.bytes) : path.size);
        entry *item = find_entry(directory, name.bytes, name.size);
        if ((name.size <= 2 && memcmp(name.bytes, "..", name.size) == 0)
            || name.size > name_size_maximum || (slash && path.size == 1 && contents.size > 0)
            || (item && (item->target->type == type_directory) != (slash != NULL)))
            finish(ending_invalid_task);
        if (item && !slash) remove_entry(item);
        if (!item || !slash) {
            node *target = slash ? input_node(type_directory, (span){0})
                : input_node(type_file, contents);
            item = add_entry(directory, name.bytes, name.size, target);
            item->is_new = is_new;
        }
        item->is_hidden = false;
        directory = item->target;
        if (slash) take(&path, 1);
    }
}

static void add_archive(span rest, bool is_new) {
    while (rest.size > 0) {
        uint32_t sizes[2];
        memcpy(sizes, take(&rest, sizeof sizes).bytes, sizeof sizes);
        span path = take(&rest, sizes[0]);
        add_input(path, take(&rest, sizes[1]), is_new);
    }
}

static node *add_built_in(node *directory, const char *name, uint8_t type, uint8_t device) {
    node *target = input_node(type, type == type_file ? task.parts[part_input] : (span){0});
    target->device = device;
    entry *item = add_entry(directory, (const uint8_t *)name, strlen(name), target);
    item->is_new = false;
    item->is_hidden = directory == root;
    return target;
}

void create_file_system(node *streams[3]) {
    root = input_node(type_directory, (span){0});
    root->parent = root;
    root->link_count = 1;
    node *devices = add_built_in(root, "dev", type_directory, 0);
    streams[0] = add_built_in(devices, "stdin", type_file, 0);
    streams[1] = add_built_in(devices, "stdout", type_unknown, device_output);
    streams[2] = add_built_in(devices, "stderr", type_unknown, device_error);
    // An archive may replace these entries.
    for (int stream = 0; stream < 3; stream++) streams[stream]->open_count++;
    add_built_in(devices, "null", type_device, device_null);
    add_built_in(devices, "zero", type_device, device_zero);
    add_built_in(devices, "random", type_device, device_random);
    add_built_in(devices, "urandom", type_device, device_random);
    add_built_in(root, "tmp", type_directory, 0);
    add_archive(task.parts[part_shared_files], false);
    add_archive(task.parts[part_own_files], task.request.keeps_own_files);
}

// Exports a directory, whose path is in the first `size` bytes of `path`.
static void export_directory(const node *directory, uint8_t *path, size_t size, bool is_new) {
    for (const entry *item = directory->first; item; item = item->next) {
        const node *target = item->target;
        bool is_directory = target->type == type_directory, is_written = is_new || item->is_new;
        if (!is_directory && target->type != type_file) continue;
        size_t end = size + item->name_size + is_directory;
        if (end > path_size_maximum) finish(ending_file_system_full);
        memcpy(path + size, item->name, item->name_size);
        if (is_directory) path[end - 1] = '/';
        if (target->first) {
            export_directory(target, path, end, is_written);
        } else if (is_written || target->is_changed) {
            append_output((uint32_t[]){(uint32_t)end, (uint32_t)target->size}, 8);
            append_output(path, end);
            append_output(target->bytes, target->size);
        }
    }
}

void export_files(void) {
    static uint8_t path[path_size_maximum];
    export_directory(root, path, 0, false);
}

void note_missing_path(span path) {
    if (path.size == 0 || path.size > missing_size_maximum) return;
    char name[missing_size_maximum + 1] = "";
    memcpy(name, path.bytes, path.size);
    for (size_t index = 0; index < missing_count; index++)
        if (strcmp(missing_paths[index], name) == 0) return;
    if (missing_count == missing_count_maximum)
        memmove(missing_paths, missing_paths + 1, --missing_count * sizeof name);
    memcpy(missing_paths[missing_count++], name, sizeof name);
}

const char *take_missing_path(void) {
    while (missing_count > 0) {
        const char *name = missing_paths[--missing_count];
        place found;
        if (resolve(root, (span){(const uint8_t *)name, strlen(name)}, true, &found)
            || !found.target || found.target->type != type_directory || found.target == root)
            return name;
    }
    return NULL;
}
