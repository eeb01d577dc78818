#pragma once
#include "CDevice.h"

// What the device's process finds open at its start.
enum { socket_descriptor = 3, memory_descriptor = 4, shared_size = 2 * bored_device_area_size };
