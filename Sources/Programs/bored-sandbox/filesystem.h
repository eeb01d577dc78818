// The in-memory file system of a task under wasm-2. Its functions return a WASI error, or 0.
#ifndef BORED_FILESYSTEM_H
#define BORED_FILESYSTEM_H

#include "sandbox.h"

// WASI's numbers. The two outputs are of unknown type, as pipes are.
enum { type_unknown = 0, type_device = 2, type_directory = 3, type_file = 4, type_link = 7 };
enum { device_null, device_zero, device_random, device_output, device_error };
enum { name_size_maximum = 255, path_size_maximum = 1024 };

typedef struct entry entry;

typedef struct node {
    uint8_t type, device;
    // Whether the bytes are the node's own, which they are from the first change on.
    bool is_changed;
    uint32_t link_count, open_count;
    uint64_t number, access_time, modification_time;
    // A file's contents, or a symbolic link's target.
    uint8_t *bytes;
    size_t size, capacity;
    // A directory's parent, which is NULL once it is removed, and its entries, oldest first.
    struct node *parent;
    entry *first, *last;
} node;

struct entry {
    node *directory, *target;
    entry *previous, *next, *next_in_bucket;
    // Rises with each new entry, so that a listing can go on after any change.
    uint64_t cookie;
    // Whether the guest has made the entry, and whether listings leave it out.
    bool is_new, is_hidden;
    size_t name_size;
    uint8_t name[];
};

// Where a path leads. The target is NULL if only the last name is missing. A path that ends in `.`
// or `..` has a target, but no name and no entry.
typedef struct {
    node *directory, *target;
    entry *entry;
    bool ends_in_slash;
    size_t name_size;
    uint8_t name[name_size_maximum];
} place;

extern node *root;

// filesystem.c
node *new_node(uint8_t type);
// Frees a node that has neither a name nor a descriptor left.
void release_node(node *item);
// Sets a file's size. New bytes are zeros. Ends the task if the file system is full.
void resize_node(node *file, uint64_t size);
// Ends the task if the file system is full.
entry *add_entry(node *directory, const uint8_t *name, size_t name_size, node *target);
void remove_entry(entry *old);
entry *find_entry(const node *directory, const uint8_t *name, size_t name_size);
bool is_valid_text(span text);
// Follows a path from `base`, which it may not leave unless that is the root.
uint32_t resolve(node *base, span path, bool follows_last_link, place *found);

// archive.c: creates the file system from the task's inputs, and returns its standard streams.
void create_file_system(node *streams[3]);
// Appends the files that the guest has written to the task's output.
void export_files(void);
// Remembers a path that the guest has looked for in vain.
void note_missing_path(span path);
// Returns one of the latest such paths that has no file, or only a stand-in, or NULL.
const char *take_missing_path(void);

#endif
