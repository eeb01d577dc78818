// The device's process: the only one that loads libOpenCL, and with it a driver.
#include "process.h"

#define CL_TARGET_OPENCL_VERSION 120
#include <CL/cl.h>
#include <dlfcn.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/socket.h>

#pragma clang diagnostic ignored "-Wc23-extensions"
static const char source[] = {
#embed "kernels/products.h"
    , 0};

enum { format_count = 7, panel_width = 32, rows_together = 8, listed_count = 32 };

#define FUNCTIONS(EACH)                                                                           \
    EACH(GetPlatformIDs) EACH(GetDeviceIDs) EACH(GetDeviceInfo) EACH(CreateContext)               \
    EACH(CreateCommandQueue) EACH(CreateProgramWithSource) EACH(BuildProgram)                     \
    EACH(GetProgramBuildInfo) EACH(CreateKernel) EACH(SetKernelArg) EACH(CreateBuffer)            \
    EACH(ReleaseMemObject) EACH(EnqueueWriteBuffer) EACH(EnqueueReadBuffer)                       \
    EACH(EnqueueNDRangeKernel)
#define FIELD(name) __typeof__(cl##name) *name;
#define LOAD(name) if (!(cl.name = (__typeof__(cl.name))dlsym(library, "cl" #name))) return NULL;
static struct { FUNCTIONS(FIELD) } cl;

static cl_device_id device;
static cl_context context;
static cl_command_queue queue;
// By format, for one row and for several.
static cl_kernel kernels[format_count][2];
static cl_mem rows, results, slots[bored_device_slot_count];
static uint8_t *given, *made;

// Devices are counted through all platforms.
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
    return cl.GetDeviceInfo(device, CL_DEVICE_NAME, bored_device_area_size, made, NULL);
}

static cl_int prepare(void) {
    cl_int status;
    const char *text = source;
    made[0] = 0;
    context = cl.CreateContext(NULL, 1, &device, NULL, NULL, &status);
    if (!status) queue = cl.CreateCommandQueue(context, device, 0, &status);
    size_t size = bored_device_area_size;
    if (!status) rows = cl.CreateBuffer(context, CL_MEM_READ_ONLY, size, NULL, &status);
    if (!status) results = cl.CreateBuffer(context, CL_MEM_WRITE_ONLY, size, NULL, &status);
    if (status) return status;
    cl_program program = cl.CreateProgramWithSource(context, 1, &text, NULL, &status);
    if (status) return status;
    status = cl.BuildProgram(program, 1, &device, "-cl-std=CL1.2", NULL, NULL);
    if (status) cl.GetProgramBuildInfo(program, device, CL_PROGRAM_BUILD_LOG, size, made, NULL);
    for (int index = 0; index < 2 * format_count && !status; index++) {
        char name[32];
        snprintf(name, sizeof name, "multiply_%d_%d", index / 2, index % 2 ? rows_together : 1);
        kernels[index / 2][index % 2] = cl.CreateKernel(program, name, &status);
    }
    return status;
}

static cl_int allocate(const bored_device_order *order) {
    cl_int status = CL_SUCCESS;
    cl_mem *slot = slots + order->slot;
    if (*slot) cl.ReleaseMemObject(*slot);
    *slot = NULL;
    if (order->size) *slot = cl.CreateBuffer(context, CL_MEM_READ_ONLY, order->size, NULL, &status);
    return status;
}

static cl_int multiply(const bored_device_order *order) {
    size_t together = order->row_count > 1 ? rows_together : 1;
    cl_kernel kernel = kernels[order->format][together > 1];
    const cl_mem buffers[] = {slots[order->slot], rows, results};
    const cl_ulong numbers[] = {
        order->offset, order->panel_size, order->input_count, order->row_count, order->row_stride};
    cl_int status = CL_SUCCESS;
    for (cl_uint index = 0; index < 3 && !status; index++)
        status = cl.SetKernelArg(kernel, index, sizeof *buffers, buffers + index);
    for (cl_uint index = 0; index < 5 && !status; index++)
        status = cl.SetKernelArg(kernel, 3 + index, sizeof *numbers, numbers + index);
    size_t width = (size_t)order->panel_count * panel_width;
    size_t all[] = {width, (order->row_count + together - 1) / together}, one[] = {panel_width, 1};
    size_t in = (size_t)order->row_count * order->row_stride, out = order->row_count * width * 4;
    if (!status) status = cl.EnqueueWriteBuffer(queue, rows, CL_FALSE, 0, in, given, 0, NULL, NULL);
    if (!status) status = cl.EnqueueNDRangeKernel(queue, kernel, 2, NULL, all, one, 0, NULL, NULL);
    if (status) return status;
    return cl.EnqueueReadBuffer(queue, results, CL_TRUE, 0, out, made, 0, NULL, NULL);
}

static cl_int obey(const bored_device_order *order, bored_device_reply *reply) {
    if (!device) return CL_DEVICE_NOT_FOUND;
    switch (order->verb) {
    case bored_device_describe: return describe(reply);
    case bored_device_prepare: return prepare();
    case bored_device_allocate: return allocate(order);
    case bored_device_store:
        return cl.EnqueueWriteBuffer(
            queue, slots[order->slot], CL_TRUE, order->offset, order->size, given, 0, NULL, NULL);
    case bored_device_multiply: return multiply(order);
    default: return CL_INVALID_OPERATION;
    }
}

int bored_device_serve(int number) {
    given = mmap(NULL, shared_size, PROT_READ | PROT_WRITE, MAP_SHARED, memory_descriptor, 0);
    if (given == MAP_FAILED) return 1;
    made = given + bored_device_area_size;
    device = find((cl_uint)number);
    bored_device_order order;
    while (recv(socket_descriptor, &order, sizeof order, 0) == sizeof order) {
        bored_device_reply reply = {0};
        reply.status = obey(&order, &reply);
        if (send(socket_descriptor, &reply, sizeof reply, MSG_NOSIGNAL) < 0) break;
    }
    return 0;
}
