// Work on an OpenCL device, in a process of its own: drivers crash and hang.
//
// The two processes share some memory, and take turns over a socket: an order, then a reply.
#ifndef BORED_CDEVICE_H
#define BORED_CDEVICE_H

#include <stdint.h>

enum {
    // The shared memory is an area for what goes to the device and comes back, then the commands.
    bored_device_area_size = 16 << 20,
    bored_device_command_count = 2048,
    // Buffers on one device. Slot 0 has the rows that kernels work on.
    bored_device_slot_count = 1 << 16,
};

enum {
    // Replies with the device's name and memory; refused where there is no such device.
    bored_device_describe,
    // Compiles the kernels.
    bored_device_prepare,
    // Gives `slot` `size` bytes in place of what it had; none frees it.
    bored_device_allocate,
    // Runs `size` commands one after the other.
    bored_device_run,
    // Replies with what NVIDIA's library says of this machine's cards; refused without it.
    bored_device_sense,
};

typedef struct {
    uint32_t verb, slot;
    uint64_t size;
} bored_device_order;

// What a command does: a copy between the area and a slot, or one of the kernels. Products come
// last, two for each format of weights: of one row, and of several.
enum {
    bored_device_write,
    bored_device_read,
    bored_device_quantize,
    bored_device_norm,
    bored_device_add,
    bored_device_scale,
    bored_device_activate,
    bored_device_turn,
    bored_device_remember,
    bored_device_attend,
    bored_device_probe_reading,
    bored_device_probe_multiplying,
    bored_device_multiply,
};

typedef struct {
    uint32_t verb, slots[2];
    // Of a copy: `size` bytes at `place` in the area, and at `offset` in the first slot.
    uint64_t place, offset, size;
    // Of a kernel: its numbers, and its items: `width` by `height`, in groups of `together`.
    uint32_t numbers[16], width, height, together;
} bored_device_command;

typedef struct {
    // 0, or OpenCL's error. A description, or the compiler's complaint, is in the area.
    int32_t status;
    uint32_t is_graphics_card;
    // Of sensors: of the largest card; then the most of any card, or -1.
    uint64_t memory_size, free_size;
    int32_t busy_percent, video_percent, celsius;
} bored_device_reply;

typedef struct {
    int process, socket;
    uint8_t *area;
    bored_device_command *commands;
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
