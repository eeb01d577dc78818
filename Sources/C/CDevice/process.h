#pragma once
#include "CDevice.h"

// The file descriptors that the worker inherits, and the size of the shared memory.
enum {
    socket_descriptor = 3,
    memory_descriptor = 4,
    shared_size =
        bored_device_area_size + bored_device_command_count * sizeof(bored_device_command),
};

// Fills in the sensor readings. Returns 0 if this machine has no NVIDIA GPU.
int bored_device_sense_nvidia(bored_device_reply *reply);
