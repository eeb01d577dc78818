// NVIDIA's cards tell of their load, warmth and memory by the driver's library (NVML) alone.
#include "process.h"

#include <dlfcn.h>

// Each function returns 0 where it has written its results.
static struct {
    int (*count)(unsigned *);
    int (*card)(unsigned, void **);
    // Percent of the last second at most: of the cores, then of the memory.
    int (*load)(void *, unsigned *);
    // Percent, and the microseconds that were looked at.
    int (*video)(void *, unsigned *, unsigned *);
    // Sensor 0 is the chip's.
    int (*celsius)(void *, int, unsigned *);
    // Bytes: all, free and used.
    int (*memory)(void *, unsigned long long *);
} nvml;

#define LOAD(field, name) (nvml.field = (__typeof__(nvml.field))dlsym(library, name))

static int load(void) {
    void *library = dlopen("libnvidia-ml.so.1", RTLD_NOW);
    int (*begin)(void) = library ? (int (*)(void))dlsym(library, "nvmlInit_v2") : 0;
    return begin && begin() == 0 && LOAD(card, "nvmlDeviceGetHandleByIndex_v2")
        && LOAD(load, "nvmlDeviceGetUtilizationRates")
        && LOAD(video, "nvmlDeviceGetDecoderUtilization")
        && LOAD(celsius, "nvmlDeviceGetTemperature") && LOAD(memory, "nvmlDeviceGetMemoryInfo")
        && LOAD(count, "nvmlDeviceGetCount_v2");
}

static void raise_to(int32_t *most, unsigned value) {
    if ((int32_t)value > *most) *most = (int32_t)value;
}

int bored_device_sense_nvidia(bored_device_reply *reply) {
    unsigned count = 0;
    if ((!nvml.count && !load()) || nvml.count(&count) != 0 || count == 0) return 0;
    reply->busy_percent = reply->video_percent = reply->celsius = -1;
    for (unsigned index = 0; index < count; index++) {
        void *card;
        unsigned numbers[2];
        unsigned long long sizes[3];
        if (nvml.card(index, &card) != 0) continue;
        if (nvml.load(card, numbers) == 0) raise_to(&reply->busy_percent, numbers[0]);
        if (nvml.video(card, numbers, numbers + 1) == 0)
            raise_to(&reply->video_percent, numbers[0]);
        if (nvml.celsius(card, 0, numbers) == 0) raise_to(&reply->celsius, numbers[0]);
        if (nvml.memory(card, sizes) == 0 && sizes[0] > reply->memory_size) {
            reply->memory_size = sizes[0];
            reply->free_size = sizes[1];
        }
    }
    return 1;
}
