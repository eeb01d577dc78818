// The guest's open descriptors under wasm-2.
#ifndef BORED_DESCRIPTORS_H
#define BORED_DESCRIPTORS_H

#include "filesystem.h"

enum { right_read = 1 << 1, right_write = 1 << 6 };
enum { flag_append = 1 };

typedef struct {
    // NULL if the descriptor is closed.
    node *target;
    uint64_t position, rights, inherited_rights;
    uint16_t flags;
    bool is_preopened;
} descriptor;

// Creates the file system, and opens the standard streams and the root directory.
void open_first_descriptors(void);
// An open descriptor, or NULL.
descriptor *find_descriptor(uint64_t number);
bool has_free_descriptor(void);
// Opens the lowest free descriptor with those of the rights that apply to the target.
uint32_t open_descriptor(node *target, uint64_t rights, uint16_t flags);

// Writes WASI's `filestat` to the guest's memory.
uint32_t put_status(uint64_t address, const node *target);
// Sets the times that WASI's `fstflags` select.
uint32_t set_times(node *target, uint64_t access_time, uint64_t modification_time, uint64_t flags);

#endif
