// bored-sandbox runs one WebAssembly task under the profile in docs/specs/wasm-1.md.
//
// Its standard input is a stream socket to `bored`, which sends a request, and then single bytes
// that pause and resume the task. Closing the socket ends the task. The first process, the
// supervisor, only copies bytes and watches its child. The child has no descriptors: it confines
// itself, compiles and runs the module, and leaves the result in shared memory.
#ifndef BORED_SANDBOX_H
#define BORED_SANDBOX_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// Starts every request and reply: "bored-j1". The digit changes whenever their layout does.
#define EXCHANGE_VERSION UINT64_C(0x316a2d6465726f62)

enum {
    log_size = 8 << 10,
    blob_size_maximum = 64 << 20,
    error_output_size_maximum = 16 << 20,
    // The memory that the compiler and the runtime may use, besides the guest's own.
    runtime_memory_size = 1 << 30,
};

// A request's header. The module, the standard input and the NUL-terminated arguments follow it.
typedef struct {
    uint64_t version, fuel, memory_size, output_size, cpu_milliseconds, compile_milliseconds;
    uint64_t module_size, input_size, arguments_size, seed[4];
} request;

// A reply's header. The log and the standard output follow it.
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
    // This computer could not run the task. The log says why.
    ending_gave_up = 0xFF00,
};

// What the guest was denied. These bits are added to the status of a task that fails.
enum { denied_files = 1 << 16, denied_sockets = 1 << 17, denied_memory = 1 << 18 };

// The memory that the child shares with the supervisor, which trusts none of it.
typedef struct {
    volatile uint64_t is_compiled, is_finished;
    uint64_t status, fuel, logged_size, output_size;
    // A ring with the last bytes of the guest's standard error.
    uint8_t log[log_size];
    uint8_t output[];
} shared_result;

// The task that this process runs.
typedef struct {
    request request;
    const uint8_t *module, *input, *arguments;
    shared_result *result;
    // The guest's linear memory and its current size.
    uint8_t *memory;
    size_t memory_size;
    uint32_t denied;
} task_state;

extern task_state task;

// result.c: appends to the task's log, and ends the child with a status or with a reason.
void append_log(const void *bytes, size_t size);
_Noreturn void finish(uint32_t status);
_Noreturn void give_up(const char *reason);

// confinement.c: takes away this process's access to everything but its own memory. Returns false
// if the kernel does not install the seccomp filter.
bool confine(uint64_t memory_size);
// Tries forbidden system calls in confined processes, and prints what happens to each.
int check_confinement(void);

// engine.c: loads Wasmtime, confines this process and runs the task.
_Noreturn void run_task(void);

// A function of WASI preview 1. `parameters` has an `i` for each i32 and an `I` for each i64.
typedef struct {
    const char *name, *parameters;
    uint32_t (*call)(const uint64_t *arguments);
} wasi_function;

// wasi.c: every function of WASI preview 1, followed by an entry without a name.
extern const wasi_function wasi_functions[];

#endif
