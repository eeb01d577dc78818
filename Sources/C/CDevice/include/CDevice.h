// The OpenCL backend. It runs in a worker process, because drivers crash and hang.
//
// The parent and the worker share memory, and alternate requests (orders) and replies on a socket.
#ifndef BORED_CDEVICE_H
#define BORED_CDEVICE_H

#include <stdint.h>

enum {
    // Shared memory holds a staging area for uploads and downloads, followed by the command list.
    bored_device_area_size = 16 << 20,
    bored_device_command_count = 2048,
    // Maximum number of buffers per device. Slot 0 is the kernels' work buffer for activations.
    bored_device_slot_count = 1 << 16,
    // The status of a request for a device that does not exist.
    bored_device_not_found = -1,
};

enum {
    // Returns the name and properties of the device numbered `slot`. Fails with
    // `bored_device_not_found` if all drivers work and none has that device.
    bored_device_describe,
    // Compiles all kernels but the matmuls.
    bored_device_prepare,
    // Compiles the matmul kernels of the weight format whose code is `slot`.
    bored_device_build,
    // Replaces the buffer in `slot` with a new one of `size` bytes. A size of 0 frees it.
    bored_device_allocate,
    // Runs the first `size` commands in order.
    bored_device_run,
    // Returns NVML's readings for this machine's NVIDIA GPUs. Fails if NVML is unavailable.
    bored_device_sense,
};

typedef struct {
    uint32_t verb, slot;
    uint64_t size;
} bored_device_order;

// Command opcodes: copies between the staging area and a buffer, then the kernels. The matmuls come
// last, two per weight format: one for a single row and one for a batch.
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
    bored_device_score,
    bored_device_attend,
    bored_device_probe_reading,
    bored_device_probe_multiplying,
    bored_device_multiply,
};

typedef struct {
    uint32_t verb, slots[2];
    // Copies: `size` bytes, at `place` in the staging area and at `offset` in the first buffer.
    uint64_t place, offset, size;
    // Kernels: scalar arguments, global size (`width` by `height`) and work-group size.
    uint32_t numbers[16], width, height, together;
} bored_device_command;

typedef struct {
    // 0 or an OpenCL error code. The device name or the build log is in the staging area.
    int32_t status;
    uint32_t is_graphics_card, shares_main_memory;
    // The size limit of a single buffer, or 0 if unknown.
    uint64_t buffer_size_limit;
    // Sensor readings: the memory of the largest GPU, then the maxima over all GPUs (-1 if
    // unknown).
    uint64_t memory_size, free_size;
    int32_t busy_percent, video_percent, celsius;
} bored_device_reply;

typedef struct {
    int process, socket;
    uint8_t *area;
    bored_device_command *commands;
} bored_device;

// Spawns the worker as `program devices --serve number`. Returns 0, or -1 with errno set.
int bored_device_start(const char *program, int number, bored_device *device);
void bored_device_end(bored_device *device);
// Sends a request. Returns 0, or -1 if the worker has exited.
int bored_device_send(const bored_device *device, bored_device_order order);
// Waits for a reply. Returns 1 on success, 0 on timeout, or -1 if the worker has exited.
int bored_device_wait(const bored_device *device, int milliseconds, bored_device_reply *reply);

// The worker's main loop. Serves requests until the parent disconnects, and returns the exit code.
int bored_device_serve(int number);

#endif
