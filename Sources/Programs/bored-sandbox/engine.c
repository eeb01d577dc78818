// Compiles and runs a task's module with Wasmtime, in the confined child process.
#include "sandbox.h"
#include "wasmtime.h"

#include <dlfcn.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define DECLARE(result, name, ...) static result (*name)(__VA_ARGS__);
WASMTIME_FUNCTIONS(DECLARE)

enum { stack_size = 4 << 20, table_count = 4, table_size = 1 << 20 };

static const char wasi_module[] = "wasi_snapshot_preview1";
static const char out_of_memory[] = "the computer is out of memory";
static void *library, *store_context;

// The settings that make Wasmtime implement the profile, whatever its defaults are.
static const struct {
    const char *name;
    bool value;
} settings[] = {
    {"consume_fuel", true}, {"cranelift_nan_canonicalization", true},
    {"parallel_compilation", false}, {"memory_init_cow", false}, {"memory_may_move", false},
    {"native_unwind_info", false}, {"gc_support", false},
    {"wasm_simd", true}, {"wasm_bulk_memory", true}, {"wasm_multi_value", true},
    {"wasm_reference_types", true}, {"wasm_tail_call", true},
    {"wasm_threads", false}, {"wasm_relaxed_simd", false}, {"wasm_multi_memory", false},
    {"wasm_memory64", false}, {"wasm_function_references", false}, {"wasm_gc", false},
    {"wasm_exceptions", false}, {"wasm_wide_arithmetic", false}, {"wasm_custom_page_sizes", false},
    {"wasm_stack_switching", false}, {"wasm_compact_imports", false},
    {"wasm_component_model", false},
};

static void *symbol(const char *name) {
    void *address = dlsym(library, name);
    if (!address) give_up("the Wasmtime library is not the version that the sandbox needs");
    return address;
}

// Loads the Wasmtime library that lies beside this program.
static void load_library(void) {
    static const char name[] = "/libwasmtime.so";
    char path[PATH_MAX + sizeof name] = "";
    char *slash = readlink("/proc/self/exe", path, PATH_MAX) > 0 ? strrchr(path, '/') : NULL;
    if (slash) strcpy(slash, name);
    library = slash ? dlopen(path, RTLD_NOW) : NULL;
    if (!library) give_up("the Wasmtime library cannot be loaded");
#define LOAD(result, name, ...) name = symbol(#name);
    WASMTIME_FUNCTIONS(LOAD)
}

// The sandbox allocates the guest's memory itself, to tell the task's limit, which is the same on
// every computer, from a shortage on this one.
static uint8_t *get_memory(void *context, size_t *size, size_t *capacity) {
    *size = task.memory_size;
    *capacity = (size_t)context;
    return task.memory;
}

static void *grow_memory(void *context, size_t size) {
    if (size > task.request.memory_size) {
        task.denied |= denied_memory;
        return wasmtime_error_new("over the limit of the task");
    }
    if (size > (size_t)context || mprotect(task.memory, size, PROT_READ | PROT_WRITE) != 0)
        give_up(out_of_memory);
    task.memory_size = size;
    return NULL;
}

static void *create_memory(void *context, const memory_request *request, linear_memory *memory) {
    (void)context;
    // Compiled code has no bounds checks. It relies on everything past the memory's end faulting.
    size_t guard = request->guard_size, reserved = request->reserved_size;
    uint8_t *region =
        mmap(NULL, guard + reserved + guard, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (region == MAP_FAILED) give_up(out_of_memory);
    task.memory = region + guard;
    *memory = (linear_memory){(void *)reserved, get_memory, grow_memory, NULL};
    if (grow_memory(memory->context, request->minimum)) finish(ending_module_too_large);
    return NULL;
}

static void *make_engine(void) {
    void *config = wasm_config_new();
    for (size_t index = 0; index < sizeof settings / sizeof *settings; index++) {
        char name[80];
        snprintf(name, sizeof name, "wasmtime_config_%s_set", settings[index].name);
        ((void (*)(void *, bool))symbol(name))(config, settings[index].value);
    }
    wasmtime_config_max_wasm_stack_set(config, stack_size);
    // Wasmtime requires this to be the larger of the two, although no such stack is ever made.
    wasmtime_config_async_stack_size_set(config, 2 * stack_size);
    wasmtime_config_host_memory_creator_set(config, &(memory_creator){NULL, create_memory, NULL});
    return wasm_engine_new_with_config(config);
}

static void set_fuel(uint64_t fuel) {
    if (wasmtime_context_set_fuel(store_context, fuel)) give_up("Wasmtime counts no fuel");
}

// Records the fuel used so far, and ends the task if none is left. Wasmtime's count is exact only
// at calls and returns.
static void count_fuel(void) {
    uint64_t left;
    if (wasmtime_context_get_fuel(store_context, &left)) give_up("Wasmtime counts no fuel");
    task.result->fuel = task.request.fuel - left;
    if (left == 0) finish(ending_out_of_fuel);
}

static void *call_wasi(void *context, void *caller, raw_value *values, size_t count) {
    (void)caller;
    const wasi_function *function = context;
    uint64_t arguments[9];
    for (size_t index = 0; function->parameters[index]; index++)
        arguments[index] =
            function->parameters[index] == 'I' ? values[index].i64 : values[index].i32;
    count_fuel();
    uint32_t result = function->call(arguments);
    if (count > 0) values[0].i64 = result;
    return NULL;
}

static vector value_types(const char *letters) {
    void *types[9];
    size_t count = strlen(letters);
    for (size_t index = 0; index < count; index++)
        types[index] = wasm_valtype_new(letters[index] == 'I' ? kind_i64 : kind_i32);
    vector result;
    wasm_valtype_vec_new(&result, count, types);
    return result;
}

static bool is_named(const vector *name, const char *text) {
    return name->size == strlen(text) && memcmp(name->data, text, name->size) == 0;
}

// Ends the task if the module imports anything that WASI preview 1 lacks, and logs its name.
static void check_imports(const void *module) {
    vector imports;
    wasmtime_module_imports(module, &imports);
    for (size_t index = 0; index < imports.size; index++) {
        const vector *source = wasm_importtype_module(((void **)imports.data)[index]);
        const vector *name = wasm_importtype_name(((void **)imports.data)[index]);
        const wasi_function *function = wasi_functions;
        while (function->name && !is_named(name, function->name)) function++;
        if (function->name && is_named(source, wasi_module)) continue;
        append_log(source->data, source->size);
        append_log(".", 1);
        append_log(name->data, name->size);
        finish(ending_unknown_import);
    }
}

// Whether the task's module, which is valid, has a start function that runs at instantiation.
static bool has_start_section(void) {
    for (size_t at = 8; at < task.request.module_size;) {
        if (task.module[at++] == 8) return true;
        size_t size = 0;
        for (int shift = 0, more = 1; more; shift += 7) {
            size |= (size_t)(task.module[at] & 0x7F) << shift;
            more = task.module[at++] & 0x80;
        }
        at += size;
    }
    return false;
}

// Compiles the task's module and links it with WASI. Returns a wasmtime_instance_pre_t.
static void *compile(void *engine) {
    size_t size = task.request.module_size;
    if (wasmtime_module_validate(engine, task.module, size) || has_start_section())
        finish(ending_invalid_module);
    void *module, *linked, *linker = wasmtime_linker_new(engine);
    if (wasmtime_module_new(engine, task.module, size, &module))
        give_up("Wasmtime cannot compile the module, or may not create executable memory");
    check_imports(module);
    for (const wasi_function *function = wasi_functions; function->name; function++) {
        vector parameters = value_types(function->parameters);
        vector results = value_types(strcmp(function->name, "proc_exit") == 0 ? "" : "i");
        if (wasmtime_linker_define_func_unchecked(linker, wasi_module, strlen(wasi_module),
                function->name, strlen(function->name), wasm_functype_new(&parameters, &results),
                call_wasi, (void *)function, NULL))
            give_up("Wasmtime cannot define a WASI function");
    }
    if (wasmtime_linker_instantiate_pre(linker, module, &linked)) finish(ending_unknown_import);
    return linked;
}

static _Noreturn void end_with_trap(const void *trap) {
    // The profile numbers traps from 1, in this order.
    static const uint8_t traps[] = {trap_unreachable, trap_memory_out_of_bounds,
        trap_table_out_of_bounds, trap_null_call, trap_bad_signature, trap_integer_overflow,
        trap_division_by_zero, trap_bad_conversion};
    uint8_t code;
    if (!wasmtime_trap_code(trap, &code)) give_up("the WebAssembly runtime failed");
    if (code == trap_stack_overflow) give_up("the program overflowed its stack");
    if (code == trap_out_of_fuel) {
        task.result->fuel = task.request.fuel;
        finish(ending_out_of_fuel);
    }
    for (uint32_t index = 0; index < sizeof traps; index++)
        if (traps[index] == code) finish(ending_trapped | (index + 1));
    give_up("the WebAssembly runtime failed");
}

static instance instantiate(void *engine, const void *linked) {
    // A table that failed to grow for lack of memory would change the result, so check for room.
    size_t room = task.request.memory_size + 4 * sizeof(void *) * table_count * table_size;
    void *spare = mmap(NULL, room, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (spare == MAP_FAILED) give_up(out_of_memory);
    munmap(spare, room);
    void *store = wasmtime_store_new(engine, NULL, NULL), *trap = NULL;
    store_context = wasmtime_store_context(store);
    wasmtime_store_limiter(store, -1, table_size, 1, table_count, 1);
    // Wasmtime's charge for instantiation depends on its version and settings, so it is not kept.
    set_fuel(INT64_MAX);
    instance guest;
    void *error = wasmtime_instance_pre_instantiate(linked, store_context, &guest, &trap);
    if (trap) end_with_trap(trap);
    if (!error) return guest;
    // Wasmtime has no code for the error of exceeding the limits on tables.
    vector message;
    wasmtime_error_message(error, &message);
    if (memmem(message.data, message.size, "table minimum size", 18)
        || memmem(message.data, message.size, "table count", 11))
        finish(ending_module_too_large);
    give_up("Wasmtime cannot instantiate the module");
}

void run_task(void) {
    load_library();
    void *engine = make_engine();
    if (!confine(task.request.memory_size))
        give_up("the kernel does not allow a seccomp filter, without which no job runs");
    void *linked = compile(engine), *trap = NULL;
    task.result->is_compiled = true;
    instance guest = instantiate(engine, linked);
    external start;
    if (!wasmtime_instance_export_get(store_context, &guest, "_start", 6, &start)
        || start.kind != kind_function)
        finish(ending_no_entry_point);
    const void *type = wasmtime_func_type(store_context, start.item);
    if (wasm_functype_params(type)->size + wasm_functype_results(type)->size > 0)
        finish(ending_no_entry_point);
    set_fuel(task.request.fuel);
    if (wasmtime_func_call(store_context, start.item, NULL, 0, NULL, 0, &trap))
        give_up("the WebAssembly runtime failed");
    if (trap) end_with_trap(trap);
    count_fuel();
    finish(ending_exited);
}
