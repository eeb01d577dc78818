// Compiles or runs a task's module with Wasmtime, in the confined child process.
#include "descriptors.h"
#include "wasi.h"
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
enum { section_memory = 5, section_start = 8, section_code = 10 };
enum { optimized_size_maximum = 1400 << 10, exception_heap_size_maximum = 256 << 20 };

static const char wasi_module[] = "wasi_snapshot_preview1";
static void *library, *store_context;
static bool is_instantiated;

// The settings that make Wasmtime implement both profiles, whatever its defaults are.
static const struct {
    const char *name;
    bool value;
} settings[] = {
    {"consume_fuel", true}, {"cranelift_nan_canonicalization", true},
    {"parallel_compilation", false}, {"memory_init_cow", false}, {"memory_may_move", false},
    {"native_unwind_info", false},
    {"wasm_simd", true}, {"wasm_bulk_memory", true}, {"wasm_multi_value", true},
    {"wasm_reference_types", true}, {"wasm_tail_call", true},
    {"wasm_threads", false}, {"wasm_relaxed_simd", false}, {"wasm_multi_memory", false},
    {"wasm_memory64", false}, {"wasm_function_references", false}, {"wasm_gc", false},
    {"wasm_wide_arithmetic", false}, {"wasm_custom_page_sizes", false},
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
// every computer, from a shortage on this one. For a module that throws exceptions, Wasmtime first
// asks for another memory to keep them in, whose size is no part of the result.
typedef struct {
    uint8_t *bytes;
    size_t size, capacity;
} region;

static uint8_t *get_memory(void *context, size_t *size, size_t *capacity) {
    const region *own = context;
    *size = own->size;
    *capacity = own->capacity;
    return own->bytes;
}

static void *grow_memory(void *context, size_t size) {
    region *own = context;
    bool is_guests = own->bytes == task.memory;
    if (is_guests && size > task.request.memory_size) {
        task.denied |= denied_memory;
        return wasmtime_error_new("over the limit of the task");
    }
    if (!is_guests && size > exception_heap_size_maximum)
        give_up("the program holds too many exceptions");
    if (size > own->capacity || mprotect(own->bytes, size, PROT_READ | PROT_WRITE) != 0)
        give_up(out_of_memory);
    own->size = size;
    if (is_guests) task.memory_size = size;
    return NULL;
}

static void *create_memory(void *context, const memory_request *request, linear_memory *memory) {
    (void)context;
    if (is_instantiated) give_up("the WebAssembly runtime failed");
    // Compiled code has no bounds checks. It relies on everything past the memory's end faulting.
    size_t guard = request->guard_size, reserved = request->reserved_size;
    uint8_t *start =
        mmap(NULL, guard + reserved + guard, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (start == MAP_FAILED) give_up(out_of_memory);
    region *own = reallocate(NULL, sizeof *own);
    *own = (region){task.memory = start + guard, 0, reserved};
    *memory = (linear_memory){own, get_memory, grow_memory, NULL};
    if (grow_memory(own, request->minimum)) finish(ending_module_too_large);
    return NULL;
}

static void configure(void *config, const char *setting, bool value) {
    char name[80];
    snprintf(name, sizeof name, "wasmtime_config_%s_set", setting);
    ((void (*)(void *, bool))symbol(name))(config, value);
}

static void *make_engine(bool optimizes) {
    void *config = wasm_config_new();
    for (size_t index = 0; index < sizeof settings / sizeof *settings; index++)
        configure(config, settings[index].name, settings[index].value);
    configure(config, "gc_support", task.request.profile > 1);
    configure(config, "wasm_exceptions", task.request.profile > 1);
    if (!optimizes) wasmtime_config_cranelift_opt_level_set(config, optimization_none);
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

static bool mentions(const vector *message, const char *text) {
    return memmem(message->data, message->size, text, strlen(text));
}

// The lists of the WASI functions in the task's profile, followed by NULL.
static const wasi_function *const *profile_functions(void) {
    static const wasi_function *const first[] = {wasi_1, wasi_common, NULL};
    static const wasi_function *const second[] = {
        wasi_common, wasi_clocks, wasi_descriptors, wasi_paths, NULL};
    return task.request.profile == 1 ? first : second;
}

static bool is_wasi_function(const vector *name) {
    for (const wasi_function *const *list = profile_functions(); *list; list++)
        for (const wasi_function *function = *list; function->name; function++)
            if (is_named(name, function->name)) return true;
    return false;
}

// Ends the task if the module imports anything that WASI preview 1 lacks, and logs its name.
static void check_imports(const void *module) {
    vector imports;
    wasmtime_module_imports(module, &imports);
    for (size_t index = 0; index < imports.size; index++) {
        const vector *source = wasm_importtype_module(((void **)imports.data)[index]);
        const vector *name = wasm_importtype_name(((void **)imports.data)[index]);
        if (is_wasi_function(name) && is_named(source, wasi_module)) continue;
        append_error(source->data, source->size);
        append_error(".", 1);
        append_error(name->data, name->size);
        finish(ending_unknown_import);
    }
}

// Whether a module's code is small enough to optimize. With fuel, the optimizer is slow on large
// functions.
static bool is_worth_optimizing(span module) {
    return find_section(module, section_code).size <= optimized_size_maximum;
}

// Ends the task for an invalid module. Under wasm-2, the log names a feature that it lacks.
static _Noreturn void refuse_module(const void *error) {
    static const char *const features[][2] = {
        {"legacy", "legacy exceptions"}, {"threads", "threads"}, {"relaxed SIMD", "relaxed SIMD"},
        {"memory64", "64-bit memory"}, {"multiple memories", "multiple memories"},
        {"gc ", "garbage collection"}, {"function references", "typed function references"}};
    const char *feature = error ? "" : "a start section";
    vector message = {0};
    if (error) wasmtime_error_message(error, &message);
    for (size_t index = sizeof features / sizeof *features; error && index-- > 0;)
        if (mentions(&message, features[index][0])) feature = features[index][1];
    if (task.request.profile > 1) append_error(feature, strlen(feature));
    finish(ending_invalid_module);
}

// Compiles the request's module, and ends with the machine code as the output.
static _Noreturn void compile(void *engine) {
    span source = task.parts[part_code];
    void *module, *error = wasmtime_module_validate(engine, source.bytes, source.size);
    if (error || find_section(source, section_start).size) refuse_module(error);
    source = merge_data_segments(source);
    if (wasmtime_module_new(engine, source.bytes, source.size, &module))
        give_up("Wasmtime cannot compile the module, or may not create executable memory");
    check_imports(module);
    span memories = find_section(source, section_memory);
    if (task.request.profile > 1 && read_number(memories, &(size_t){0}) == 0)
        finish(ending_no_entry_point);
    vector code;
    if (wasmtime_module_serialize(module, &code) || code.size > task.output_capacity)
        give_up("the compiled module is too large");
    memcpy(task.result->output, code.data, code.size);
    task.result->output_size = code.size;
    finish(0);
}

// Loads the request's machine code and links it with WASI. Returns a wasmtime_instance_pre_t.
static void *load(void *engine) {
    span code = task.parts[part_code];
    void *module, *linked, *linker = wasmtime_linker_new(engine);
    if (wasmtime_module_deserialize(engine, code.bytes, code.size, &module))
        give_up("Wasmtime cannot load the compiled module");
    for (const wasi_function *const *list = profile_functions(); *list; list++) {
        for (const wasi_function *function = *list; function->name; function++) {
            vector parameters = value_types(function->parameters);
            vector results = value_types(strcmp(function->name, "proc_exit") == 0 ? "" : "i");
            if (wasmtime_linker_define_func_unchecked(linker, wasi_module, strlen(wasi_module),
                    function->name, strlen(function->name),
                    wasm_functype_new(&parameters, &results), call_wasi, (void *)function, NULL))
                give_up("Wasmtime cannot define a WASI function");
        }
    }
    if (wasmtime_linker_instantiate_pre(linker, module, &linked)) finish(ending_unknown_import);
    return linked;
}

static _Noreturn void end_with_trap(const void *trap) {
    // The profile numbers traps from 1, in this order.
    static const uint8_t traps[] = {trap_unreachable, trap_memory_out_of_bounds,
        trap_table_out_of_bounds, trap_null_call, trap_bad_signature, trap_integer_overflow,
        trap_division_by_zero, trap_bad_conversion, trap_null_reference};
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
    if (mentions(&message, "table minimum size") || mentions(&message, "table count"))
        finish(ending_module_too_large);
    give_up("Wasmtime cannot instantiate the module");
}

static _Noreturn void run(void *engine) {
    void *trap = NULL;
    instance guest = instantiate(engine, load(engine));
    is_instantiated = true;
    external start;
    if (!wasmtime_instance_export_get(store_context, &guest, "_start", 6, &start)
        || start.kind != kind_function)
        finish(ending_no_entry_point);
    const void *type = wasmtime_func_type(store_context, start.item);
    if (wasm_functype_params(type)->size + wasm_functype_results(type)->size > 0)
        finish(ending_no_entry_point);
    if (task.request.profile > 1) open_first_descriptors();
    set_fuel(task.request.fuel);
    void *error = wasmtime_func_call(store_context, start.item, NULL, 0, NULL, 0, &trap);
    if (task.request.profile > 1 && wasmtime_context_has_exception(store_context))
        finish(ending_uncaught_exception);
    if (error) give_up("the WebAssembly runtime failed");
    if (trap) end_with_trap(trap);
    count_fuel();
    finish(ending_exited);
}

void serve_request(void) {
    const request *wanted = &task.request;
    load_library();
    void *engine =
        make_engine(!wanted->is_compilation || is_worth_optimizing(task.parts[part_code]));
    // The request's parts are in memory already, and loading copies the code.
    uint64_t memory_size = wanted->is_compilation ? compiler_memory_size : runtime_memory_size;
    for (int part = 0; part < part_count; part++) memory_size += 2 * wanted->sizes[part];
    if (!confine(memory_size + wanted->memory_size))
        give_up("the kernel does not allow a seccomp filter, without which no job runs");
    if (wanted->is_compilation) compile(engine);
    run(engine);
}
