// NVIDIA GPUs report utilization, temperature and memory only through the driver's library, NVML.
#include "process.h"

#include <dlfcn.h>

// NVML entry points. Each returns 0 on success.
static struct {
    int (*count)(unsigned *);
    int (*card)(unsigned, void **);
    // Core and memory utilization in percent, sampled over at most one second.
    int (*load)(void *, unsigned *);
    // Video decoder utilization in percent, and the sampling period in microseconds.
    int (*video)(void *, unsigned *, unsigned *);
    // Sensor 0 is the GPU die.
    int (*celsius)(void *, int, unsigned *);
    // Total, free and used bytes.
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
