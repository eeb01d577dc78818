#pragma once
#include "CDevice.h"

// What the device's process finds open at its start.
enum {
    socket_descriptor = 3,
    memory_descriptor = 4,
    shared_size =
        bored_device_area_size + bored_device_command_count * sizeof(bored_device_command),
};

// 0 where this machine has no card of NVIDIA.
int bored_device_sense_nvidia(bored_device_reply *reply);
