// The OpenCL worker. It is the only process that loads libOpenCL, and therefore a GPU driver.
#include "process.h"

#define CL_TARGET_OPENCL_VERSION 120
#include <CL/cl.h>
#include <dlfcn.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>

#pragma clang diagnostic ignored "-Wc23-extensions"
static const char source[] = {
#embed "kernels/arithmetic.h"
    ,
#embed "kernels/rows.h"
    ,
#embed "kernels/products.h"
    ,
#embed "kernels/attention.h"
    ,
#embed "kernels/probes.h"
    , 0};

enum { format_count = 7, rows_together = 8, listed_count = 32 };
enum { verb_count = bored_device_multiply + 2 * format_count };

#define NAME(name) [bored_device_##name] = #name
static const char *const names[verb_count] = {
    NAME(quantize), NAME(norm), NAME(add), NAME(scale), NAME(activate), NAME(turn), NAME(remember),
    NAME(attend), NAME(probe_reading), NAME(probe_multiplying),
};

#define FUNCTIONS(EACH)                                                                           \
    EACH(GetPlatformIDs) EACH(GetDeviceIDs) EACH(GetDeviceInfo) EACH(CreateContext)               \
    EACH(CreateCommandQueue) EACH(CreateProgramWithSource) EACH(BuildProgram)                     \
    EACH(GetProgramBuildInfo) EACH(CreateKernel) EACH(SetKernelArg) EACH(CreateBuffer)            \
    EACH(ReleaseMemObject) EACH(EnqueueWriteBuffer) EACH(EnqueueReadBuffer)                       \
    EACH(EnqueueNDRangeKernel) EACH(Finish)
#define FIELD(name) __typeof__(cl##name) *name;
#define LOAD(name) if (!(cl.name = (__typeof__(cl.name))dlsym(library, "cl" #name))) return NULL;
static struct { FUNCTIONS(FIELD) } cl;

static cl_device_id device;
static cl_context context;
static cl_command_queue queue;
static cl_kernel kernels[verb_count];
static cl_mem slots[bored_device_slot_count];
static uint8_t *area;

// Returns device `number`. Devices are numbered consecutively across all platforms.
static cl_device_id find(cl_uint number) {
    void *library = dlopen("libOpenCL.so.1", RTLD_NOW);
    if (!library) return NULL;
    FUNCTIONS(LOAD)
    cl_platform_id platforms[listed_count];
    cl_uint platform_count = 0;
    if (cl.GetPlatformIDs(listed_count, platforms, &platform_count) != CL_SUCCESS) return NULL;
    for (cl_uint index = 0; index < platform_count && index < listed_count; index++) {
        cl_device_id devices[listed_count];
        cl_uint count = 0;
        if (cl.GetDeviceIDs(platforms[index], CL_DEVICE_TYPE_ALL, listed_count, devices, &count))
            continue;
        if (count > listed_count) count = listed_count;
        if (number < count) return devices[number];
        number -= count;
    }
    return NULL;
}

static cl_int describe(bored_device_reply *reply) {
    cl_device_type type = 0;
    cl.GetDeviceInfo(device, CL_DEVICE_TYPE, sizeof type, &type, NULL);
    reply->is_graphics_card = (type & CL_DEVICE_TYPE_GPU) != 0;
    cl.GetDeviceInfo(
        device, CL_DEVICE_GLOBAL_MEM_SIZE, sizeof reply->memory_size, &reply->memory_size, NULL);
    return cl.GetDeviceInfo(device, CL_DEVICE_NAME, bored_device_area_size, area, NULL);
}

static cl_int prepare(void) {
    cl_int status;
    const char *text = source;
    area[0] = 0;
    context = cl.CreateContext(NULL, 1, &device, NULL, NULL, &status);
    if (!status) queue = cl.CreateCommandQueue(context, device, 0, &status);
    if (status) return status;
    cl_program program = cl.CreateProgramWithSource(context, 1, &text, NULL, &status);
    if (status) return status;
    status = cl.BuildProgram(program, 1, &device, "-cl-std=CL1.2", NULL, NULL);
    size_t size = bored_device_area_size;
    if (status) cl.GetProgramBuildInfo(program, device, CL_PROGRAM_BUILD_LOG, size, area, NULL);
    for (int verb = bored_device_quantize; verb < verb_count && !status; verb++) {
        char name[32];
        int product = verb - bored_device_multiply;
        snprintf(name, sizeof name, "multiply_%d_%d", product / 2, product % 2 ? rows_together : 1);
        kernels[verb] = cl.CreateKernel(program, names[verb] ? names[verb] : name, &status);
    }
    return status;
}

static cl_int allocate(const bored_device_order *order) {
    cl_int status = CL_SUCCESS;
    cl_mem *slot = slots + order->slot;
    if (*slot) cl.ReleaseMemObject(*slot);
    *slot = NULL;
    if (order->size)
        *slot = cl.CreateBuffer(context, CL_MEM_READ_WRITE, order->size, NULL, &status);
    return status;
}

static cl_int enqueue(const bored_device_command *command) {
    const cl_mem buffers[] = {slots[command->slots[0]], slots[command->slots[1]], slots[0]};
    uint8_t *place = area + command->place;
    if (command->verb == bored_device_write)
        return cl.EnqueueWriteBuffer(
            queue, buffers[0], CL_FALSE, command->offset, command->size, place, 0, NULL, NULL);
    if (command->verb == bored_device_read)
        return cl.EnqueueReadBuffer(
            queue, buffers[0], CL_FALSE, command->offset, command->size, place, 0, NULL, NULL);
    cl_kernel kernel = kernels[command->verb];
    cl_int status = cl.SetKernelArg(kernel, 3, sizeof command->numbers, command->numbers);
    for (cl_uint index = 0; index < 3 && !status; index++)
        status = cl.SetKernelArg(kernel, index, sizeof *buffers, buffers + index);
    if (status) return status;
    size_t all[] = {command->width, command->height}, one[] = {command->together, 1};
    return cl.EnqueueNDRangeKernel(queue, kernel, 2, NULL, all, one, 0, NULL, NULL);
}

static cl_int run(uint64_t count) {
    const bored_device_command *commands = (const void *)(area + bored_device_area_size);
    cl_int status = CL_SUCCESS;
    for (uint64_t index = 0; index < count && !status; index++) status = enqueue(commands + index);
    // Wait even after an error, because commands already enqueued still use the staging area.
    cl_int last = cl.Finish(queue);
    return status ? status : last;
}

static cl_int obey(const bored_device_order *order, cl_uint number, bored_device_reply *reply) {
    if (order->verb == bored_device_sense)
        return bored_device_sense_nvidia(reply) ? CL_SUCCESS : CL_DEVICE_NOT_FOUND;
    if (!device && !(device = find(number))) return CL_DEVICE_NOT_FOUND;
    switch (order->verb) {
    case bored_device_describe: return describe(reply);
    case bored_device_prepare: return prepare();
    case bored_device_allocate: return allocate(order);
    case bored_device_run: return run(order->size);
    default: return CL_INVALID_OPERATION;
    }
}

int bored_device_serve(int number) {
    area = mmap(NULL, shared_size, PROT_READ | PROT_WRITE, MAP_SHARED, memory_descriptor, 0);
    if (area == MAP_FAILED) return 1;
    // Idle detection ignores niced processes, so the worker is not mistaken for the user's own
    // load.
    setpriority(PRIO_PROCESS, 0, 1);
    bored_device_order order;
    while (recv(socket_descriptor, &order, sizeof order, 0) == sizeof order) {
        bored_device_reply reply = {0};
        reply.status = obey(&order, (cl_uint)number, &reply);
        if (send(socket_descriptor, &reply, sizeof reply, MSG_NOSIGNAL) < 0) break;
    }
    return 0;
}
