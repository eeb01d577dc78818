// Matrix products on an OpenCL device, in a process of their own: drivers crash and hang.
//
// The two processes share some memory, and take turns over a socket: an order, then a reply.
#ifndef BORED_CDEVICE_H
#define BORED_CDEVICE_H

#include <stdint.h>

enum {
    // The shared memory is two areas of this size: what goes to the device, and what comes back.
    bored_device_area_size = 8 << 20,
    // Matrices on one device.
    bored_device_slot_count = 1 << 16,
};

enum {
    // Replies with the device's name and memory; refused where there is no such device.
    bored_device_describe,
    // Compiles the kernels.
    bored_device_prepare,
    // Gives `slot` `size` bytes in place of what it had; none frees it.
    bored_device_allocate,
    // Copies `size` bytes of the first area to `offset` in `slot`.
    bored_device_store,
    // Rows in the first area, `row_stride` bytes apart, times `panel_count` panels from `offset` in
    // `slot` on. The second area gets 32 results of each panel for each row.
    bored_device_multiply,
};

typedef struct {
    uint32_t verb, slot;
    uint64_t offset, size;
    uint32_t format, input_count, panel_size, panel_count, row_count, row_stride;
} bored_device_order;

typedef struct {
    // 0, or OpenCL's error. A description, or the compiler's complaint, is in the second area.
    int32_t status;
    uint32_t is_graphics_card;
    uint64_t memory_size;
} bored_device_reply;

typedef struct {
    int process, socket;
    uint8_t *memory;
} bored_device;

// Starts `program devices --serve number`; 0, or -1 with errno set.
int bored_device_start(const char *program, int number, bored_device *device);
void bored_device_end(bored_device *device);
// 0, or -1 where the process is gone.
int bored_device_send(const bored_device *device, bored_device_order order);
// 1 with a reply, 0 where none came in time, -1 where the process is gone.
int bored_device_wait(const bored_device *device, int milliseconds, bored_device_reply *reply);

// What the started process does, until the other one ends; its exit code.
int bored_device_serve(int number);

#endif
