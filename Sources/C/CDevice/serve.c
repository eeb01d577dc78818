// The OpenCL worker. It is the only process that loads libOpenCL, and therefore a GPU driver.
#include "process.h"

#define CL_TARGET_OPENCL_VERSION 120
#include <CL/cl.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#define TABLE static const
#include "../CKernels/codebooks.h"
#include "kernels/codebook_buffer.h"

#pragma clang diagnostic ignored "-Wc23-extensions"
static const char shared_source[] = {
#embed "kernels/arithmetic.h"
    , 0};
static const char layer_source[] = {
#embed "kernels/rows.h"
    ,
#embed "kernels/attention.h"
    ,
#embed "kernels/probes.h"
    , 0};
static const char product_source[] = {
#embed "../CKernels/include/weight_formats.h"
    ,
#embed "kernels/formats.h"
    ,
#embed "../CKernels/panels.h"
    ,
#embed "../CKernels/codebooks.h"
    ,
#embed "kernels/codebook_buffer.h"
    ,
#embed "../CKernels/decoders.h"
    ,
#embed "kernels/products.h"
    , 0};

// The integer dot product instructions that the matmuls can use, each with an extension that
// identifies drivers which may have it. The first that compiles is used.
static const struct {
    const char *extension, *options;
} dot_products[] = {
    {"cl_nv_device_attribute_query", "-cl-std=CL1.2 -DDOT_NVIDIA"},
    // In this order, because clang 15 crashes on the older instruction when it compiles for RDNA 3.
    {"cl_amd_device_attribute_query", "-cl-std=CL1.2 -DDOT_AMD_RDNA3"},
    {"cl_amd_device_attribute_query", "-cl-std=CL1.2 -DDOT_AMD"},
    {"cl_khr_integer_dot_product", "-cl-std=CL3.0 -DDOT_KHRONOS"},
    {"", "-cl-std=CL1.2"},
};

// A weight format's code is one byte.
enum { format_limit = 256, rows_together = 8, listed_count = 32, text_size = 1 << 16 };
enum { verb_count = bored_device_multiply + 2 * format_limit };
// The ICD loader's status if no driver is installed.
enum { no_platform = -1001 };
_Static_assert(bored_device_not_found == CL_DEVICE_NOT_FOUND, "replies carry OpenCL's statuses");

#define NAME(name) [bored_device_##name] = #name
static const char *const names[bored_device_multiply] = {
    NAME(quantize), NAME(norm), NAME(add), NAME(scale), NAME(activate), NAME(turn), NAME(remember),
    NAME(score), NAME(attend), NAME(probe_reading), NAME(probe_multiplying),
};

#define FUNCTIONS(EACH)                                                                           \
    EACH(GetPlatformIDs) EACH(GetDeviceIDs) EACH(GetDeviceInfo) EACH(CreateContext)               \
    EACH(CreateCommandQueue) EACH(CreateProgramWithSource) EACH(BuildProgram)                     \
    EACH(GetProgramBuildInfo) EACH(CreateKernel) EACH(SetKernelArg) EACH(CreateBuffer)            \
    EACH(ReleaseMemObject) EACH(EnqueueWriteBuffer) EACH(EnqueueReadBuffer)                       \
    EACH(EnqueueNDRangeKernel) EACH(Finish)
#define FIELD(name) __typeof__(cl##name) *name;
#define LOAD(name) if (!(cl.name = (__typeof__(cl.name))dlsym(library, "cl" #name))) return 0;
static struct { FUNCTIONS(FIELD) } cl;

static cl_device_id device;
static cl_context context;
static cl_command_queue queue;
static cl_kernel kernels[verb_count];
static cl_mem slots[bored_device_slot_count], codebooks;
static uint8_t *area;

static int load_library(void) {
    // A statically linked program exports no symbols, and drivers crash in it.
    if (!dlsym(RTLD_DEFAULT, "malloc")) return 0;
    void *library = dlopen("libOpenCL.so.1", RTLD_NOW);
    if (!library) return 0;
    FUNCTIONS(LOAD)
    return 1;
}

// Selects device `number`. Devices are numbered consecutively across all platforms. If it does not
// exist, returns the error of any driver that failed to list its devices.
static cl_int find(cl_uint number) {
    if (!load_library()) return CL_DEVICE_NOT_FOUND;
    cl_platform_id platforms[listed_count] = {0};
    cl_uint platform_count = 0;
    cl_int status = cl.GetPlatformIDs(listed_count, platforms, &platform_count);
    if (status) return status == no_platform ? CL_DEVICE_NOT_FOUND : status;
    cl_int failure = CL_DEVICE_NOT_FOUND;
    for (cl_uint index = 0; index < platform_count && index < listed_count; index++) {
        cl_device_id devices[listed_count] = {0};
        cl_uint count = 0;
        status =
            cl.GetDeviceIDs(platforms[index], CL_DEVICE_TYPE_ALL, listed_count, devices, &count);
        if (status && status != CL_DEVICE_NOT_FOUND) failure = status;
        if (status) continue;
        if (count > listed_count) count = listed_count;
        if (number < count) return (device = devices[number]) ? CL_SUCCESS : CL_INVALID_DEVICE;
        number -= count;
    }
    return failure;
}

#define ASK(property, value) cl.GetDeviceInfo(device, property, sizeof value, &value, NULL)

// A property that the driver does not report stays zero or empty.
static cl_int describe(cl_uint number, bored_device_reply *reply) {
    cl_int status = find(number);
    if (status) return status;
    cl_device_type type = 0;
    ASK(CL_DEVICE_TYPE, type);
    reply->is_graphics_card = (type & CL_DEVICE_TYPE_GPU) != 0;
    // Unless the driver denies it, because main memory must not be counted twice.
    reply->shares_main_memory = 1;
    if (!(type & CL_DEVICE_TYPE_CPU)) ASK(CL_DEVICE_HOST_UNIFIED_MEMORY, reply->shares_main_memory);
    ASK(CL_DEVICE_GLOBAL_MEM_SIZE, reply->memory_size);
    ASK(CL_DEVICE_MAX_MEM_ALLOC_SIZE, reply->buffer_size_limit);
    area[0] = 0;
    cl.GetDeviceInfo(device, CL_DEVICE_NAME, text_size, area, NULL);
    return CL_SUCCESS;
}

// Compiles a program. If that fails, leaves the compiler's log in the staging area.
static cl_int compile(const char *source, const char *options, cl_program *program) {
    cl_int status = CL_SUCCESS;
    const char *texts[] = {shared_source, source};
    area[0] = 0;
    *program = cl.CreateProgramWithSource(context, 2, texts, NULL, &status);
    if (status) return status;
    status = cl.BuildProgram(*program, 1, &device, options, NULL, NULL);
    if (!status) return CL_SUCCESS;
    cl.GetProgramBuildInfo(
        *program, device, CL_PROGRAM_BUILD_LOG, bored_device_area_size, area, NULL);
    return status;
}

static cl_int prepare(cl_uint number) {
    cl_program program = NULL;
    cl_int status = find(number);
    if (!status) context = cl.CreateContext(NULL, 1, &device, NULL, NULL, &status);
    if (!status) queue = cl.CreateCommandQueue(context, device, 0, &status);
    if (!status) status = compile(layer_source, "-cl-std=CL1.2", &program);
    for (int verb = bored_device_quantize; verb < bored_device_multiply && !status; verb++)
        kernels[verb] = cl.CreateKernel(program, names[verb], &status);
    return status;
}

static cl_int build(unsigned format) {
    if (format >= format_limit) return CL_INVALID_VALUE;
    static char extensions[text_size];
    cl.GetDeviceInfo(device, CL_DEVICE_EXTENSIONS, sizeof extensions - 1, extensions, NULL);
    cl_program program = NULL;
    cl_int status = CL_BUILD_PROGRAM_FAILURE;
    char text[128];
    for (size_t index = 0; index < sizeof dot_products / sizeof *dot_products && status; index++) {
        if (!strstr(extensions, dot_products[index].extension)) continue;
        snprintf(text, sizeof text, "%s -DFORMAT=%u", dot_products[index].options, format);
        status = compile(product_source, text, &program);
    }
    cl_kernel *pair = kernels + bored_device_multiply + 2 * format;
    for (int index = 0; index < 2 && !status; index++) {
        snprintf(text, sizeof text, "multiply_%u_%d", format, index ? rows_together : 1);
        pair[index] = cl.CreateKernel(program, text, &status);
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

#define COPY_CODEBOOK(name) memcpy(all.name, name, sizeof name);

static cl_int upload_codebooks(void) {
    struct codebook_buffer all;
    CODEBOOKS(COPY_CODEBOOK)
    cl_int status = CL_SUCCESS;
    cl_mem_flags flags = CL_MEM_READ_ONLY | CL_MEM_COPY_HOST_PTR;
    codebooks = cl.CreateBuffer(context, flags, sizeof all, &all, &status);
    return status;
}

static cl_int enqueue(const bored_device_command *command) {
    cl_mem second = command->verb >= bored_device_multiply ? codebooks : slots[command->slots[1]];
    const cl_mem buffers[] = {slots[command->slots[0]], second, slots[0]};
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
    cl_int status = codebooks ? CL_SUCCESS : upload_codebooks();
    for (uint64_t index = 0; index < count && !status; index++) status = enqueue(commands + index);
    // Wait even after an error, because commands already enqueued still use the staging area.
    cl_int last = cl.Finish(queue);
    return status ? status : last;
}

static cl_int obey(const bored_device_order *order, cl_uint number, bored_device_reply *reply) {
    switch (order->verb) {
    case bored_device_describe: return describe(order->slot, reply);
    case bored_device_prepare: return prepare(number);
    case bored_device_build: return build(order->slot);
    case bored_device_allocate: return allocate(order);
    case bored_device_run: return run(order->size);
    case bored_device_sense:
        return bored_device_sense_nvidia(reply) ? CL_SUCCESS : CL_DEVICE_NOT_FOUND;
    default: return CL_INVALID_OPERATION;
    }
}

// Ends the worker when its parent is gone, even while the main thread is stuck in a driver.
static void *exit_with_parent(void *unused) {
    (void)unused;
    struct pollfd parent = {socket_descriptor, POLLRDHUP, 0};
    while (poll(&parent, 1, -1) < 0 && errno == EINTR) {}
    _exit(0);
}

int bored_device_serve(int number) {
    area = mmap(NULL, shared_size, PROT_READ | PROT_WRITE, MAP_SHARED, memory_descriptor, 0);
    if (area == MAP_FAILED) return 1;
    // The Swift runtime's crash handler returns to a driver that has raised the signal itself,
    // which hides the crash.
    const int crashes[] = {SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGABRT, SIGTRAP};
    for (size_t index = 0; index < sizeof crashes / sizeof *crashes; index++)
        signal(crashes[index], SIG_DFL);
    // Idle detection ignores niced processes, so the worker is not mistaken for the user's own
    // load.
    setpriority(PRIO_PROCESS, 0, 1);
    // A program that a driver starts must not keep the socket open, which would hide a crash.
    fcntl(socket_descriptor, F_SETFD, FD_CLOEXEC);
    pthread_t watcher;
    if (pthread_create(&watcher, NULL, exit_with_parent, NULL) != 0) return 1;
    bored_device_order order;
    while (recv(socket_descriptor, &order, sizeof order, 0) == sizeof order) {
        bored_device_reply reply = {0};
        reply.status = obey(&order, (cl_uint)number, &reply);
        if (send(socket_descriptor, &reply, sizeof reply, MSG_NOSIGNAL) < 0) break;
    }
    return 0;
}
