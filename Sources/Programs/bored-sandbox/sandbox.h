// bored-sandbox compiles one WebAssembly module, or runs one task, under a profile of docs/specs:
// wasm-1.md or wasm-2.md.
//
// Its standard input is a stream socket to `bored`, which sends a request, and then single bytes
// that pause and resume the task. Closing the socket ends the task. The first process, the
// supervisor, only copies bytes and watches its child. The child has no descriptors: it confines
// itself, does the work, and leaves the result in shared memory. After the reply, the supervisor
// unmaps the task's data and waits a few seconds for another request, which gets a new child.
#ifndef BORED_SANDBOX_H
#define BORED_SANDBOX_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// Starts every request and reply: "bored-j2". The digit changes whenever their layout does.
#define EXCHANGE_VERSION UINT64_C(0x326a2d6465726f62)

enum {
    log_size = 8 << 10,
    blob_size_maximum = 64 << 20,
    code_size_maximum = 512 << 20,
    error_output_size_maximum = 16 << 20,
    // The memory that the compiler may use, and that the runtime and the guest's files may.
    compiler_memory_size = 2047 << 20,
    runtime_memory_size = 1 << 30,
};

typedef struct {
    const uint8_t *bytes;
    size_t size;
} span;

// The byte strings that follow a request's header. To compile, the code is a module and the others
// are empty. To run, it is what compiling returned. Arguments and variables each end with a NUL.
enum { part_code, part_input, part_arguments, part_variables, part_shared_files, part_own_files,
    part_count };

typedef struct {
    uint64_t version, profile, is_compilation, cpu_milliseconds, fuel, memory_size, output_size;
    // Whether the task's own files count as written, and its real-time clock's first reading.
    uint64_t keeps_own_files, start_time;
    uint64_t sizes[part_count], seed[4];
} request;

// A reply's header. The log and the output follow it.
typedef struct {
    uint64_t version, status, fuel, log_size, output_size;
} reply;

// A task's status is one of these endings, plus an exit code or a trap's number in the low byte.
enum {
    ending_exited = 0x000,
    ending_trapped = 0x100,
    ending_out_of_fuel = 0x200,
    ending_output_too_long = 0x300,
    ending_error_output_too_long = 0x400,
    ending_invalid_module = 0x500,
    ending_unknown_import = 0x600,
    ending_no_entry_point = 0x700,
    ending_module_too_large = 0x800,
    ending_invalid_task = 0x900,
    ending_file_system_full = 0xA00,
    ending_uncaught_exception = 0xB00,
    // This computer could not run the task. The log says why.
    ending_gave_up = 0xFF00,
};

// What the guest was denied. These bits are added to the status of a task that fails.
enum { denied_files = 1 << 16, denied_sockets = 1 << 17, denied_memory = 1 << 18 };

// The memory that the child shares with the supervisor, which trusts none of it.
typedef struct {
    volatile uint64_t is_finished;
    uint64_t status, fuel, log_size, output_size;
    uint8_t log[log_size];
    uint8_t output[];
} shared_result;

// The task that this process runs.
typedef struct {
    request request;
    span parts[part_count];
    shared_result *result;
    size_t output_capacity;
    // The guest's linear memory and its current size.
    uint8_t *memory;
    size_t memory_size;
    uint32_t denied;
} task_state;

extern task_state task;

// result.c: appends to the task's outputs, and ends the child if that exceeds their limits.
void append_output(const void *bytes, size_t size);
void append_error(const void *bytes, size_t size);
// Ends the child with a status, or with a reason why there is none.
_Noreturn void finish(uint32_t status);
_Noreturn void give_up(const char *reason);
// realloc(3), which gives up if it fails.
void *reallocate(void *old, size_t size);
extern const char out_of_memory[];

// confinement.c: takes away this process's access to everything but its own memory, of which it may
// have `memory_size`. Returns false if the kernel does not install the seccomp filter.
bool confine(uint64_t memory_size);
// Tries forbidden system calls in confined processes, and prints what happens to each.
int check_confinement(void);

// module.c: reads an unsigned LEB128 number, and moves `at` past it.
size_t read_number(span bytes, size_t *at);
// The contents of a module's section, which are empty if it has none.
span find_section(span module, uint8_t kind);
// Returns a valid module's equivalent with one data segment, if it has many. Wasmtime compiles code
// for each, and Go's tens of thousands would take gigabytes.
span merge_data_segments(span module);

// engine.c: loads Wasmtime, confines this process and serves the request.
_Noreturn void serve_request(void);

#endif
