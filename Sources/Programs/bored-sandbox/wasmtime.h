// The part of Wasmtime's C API that the sandbox uses, as of the version that `make jobs` pins.
// Check these declarations against Wasmtime's headers whenever that version changes.
#ifndef BORED_WASMTIME_H
#define BORED_WASMTIME_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// wasm_byte_vec_t, wasm_valtype_vec_t and wasm_importtype_vec_t.
typedef struct {
    size_t size;
    void *data;
} vector;

// wasmtime_instance_t.
typedef struct {
    uint64_t opaque[2];
} instance;

// wasmtime_extern_t, with room to spare.
typedef struct {
    uint8_t kind;
    uint64_t item[7];
} external;

// wasmtime_val_raw_t.
typedef union {
    uint32_t i32;
    uint64_t i64;
    uint8_t v128[16];
} raw_value;

// wasmtime_memory_request_t.
typedef struct {
    const void *type;
    size_t minimum, maximum, reserved_size, guard_size;
} memory_request;

// wasmtime_linear_memory_t.
typedef struct {
    void *context;
    uint8_t *(*get)(void *context, size_t *size, size_t *capacity);
    void *(*grow)(void *context, size_t size);
    void (*finalize)(void *context);
} linear_memory;

// wasmtime_memory_creator_t.
typedef struct {
    void *context;
    void *(*create)(void *context, const memory_request *request, linear_memory *memory);
    void (*finalize)(void *context);
} memory_creator;

// wasmtime_func_unchecked_callback_t.
typedef void *host_function(void *context, void *caller, raw_value *values, size_t count);

enum { kind_i32 = 0, kind_i64 = 1, kind_function = 0, optimization_none = 0 };

// wasmtime_trap_code_t.
enum {
    trap_stack_overflow = 0,
    trap_memory_out_of_bounds = 1,
    trap_table_out_of_bounds = 3,
    trap_null_call = 4,
    trap_bad_signature = 5,
    trap_integer_overflow = 6,
    trap_division_by_zero = 7,
    trap_bad_conversion = 8,
    trap_unreachable = 9,
    trap_out_of_fuel = 11,
    trap_null_reference = 13,
};

// Each function's result, name and parameters. Opaque objects are `void *`. A function that can
// fail returns an error object, or NULL.
#define WASMTIME_FUNCTIONS(F) \
    F(void *, wasm_config_new, void) \
    F(void, wasmtime_config_max_wasm_stack_set, void *, size_t) \
    F(void, wasmtime_config_async_stack_size_set, void *, size_t) \
    F(void, wasmtime_config_host_memory_creator_set, void *, memory_creator *) \
    F(void, wasmtime_config_cranelift_opt_level_set, void *, uint8_t) \
    F(void *, wasm_engine_new_with_config, void *) \
    F(void *, wasmtime_error_new, const char *) \
    F(void, wasmtime_error_message, const void *, vector *) \
    F(void *, wasmtime_module_validate, void *, const uint8_t *, size_t) \
    F(void *, wasmtime_module_new, void *, const uint8_t *, size_t, void **) \
    F(void *, wasmtime_module_serialize, void *, vector *) \
    F(void *, wasmtime_module_deserialize, void *, const uint8_t *, size_t, void **) \
    F(void, wasmtime_module_imports, const void *, vector *) \
    F(const vector *, wasm_importtype_module, const void *) \
    F(const vector *, wasm_importtype_name, const void *) \
    F(void *, wasm_valtype_new, uint8_t) \
    F(void, wasm_valtype_vec_new, vector *, size_t, void **) \
    F(void *, wasm_functype_new, vector *, vector *) \
    F(const vector *, wasm_functype_params, const void *) \
    F(const vector *, wasm_functype_results, const void *) \
    F(void *, wasmtime_linker_new, void *) \
    F(void *, wasmtime_linker_define_func_unchecked, void *, const char *, size_t, const char *, \
        size_t, const void *, host_function *, void *, void (*)(void *)) \
    F(void *, wasmtime_linker_instantiate_pre, const void *, const void *, void **) \
    F(void *, wasmtime_instance_pre_instantiate, const void *, void *, instance *, void **) \
    F(void *, wasmtime_store_new, void *, void *, void (*)(void *)) \
    F(void *, wasmtime_store_context, void *) \
    F(void, wasmtime_store_limiter, void *, int64_t, int64_t, int64_t, int64_t, int64_t) \
    F(void *, wasmtime_context_set_fuel, void *, uint64_t) \
    F(void *, wasmtime_context_get_fuel, const void *, uint64_t *) \
    F(bool, wasmtime_context_has_exception, void *) \
    F(bool, wasmtime_instance_export_get, void *, const instance *, const char *, size_t, \
        external *) \
    F(void *, wasmtime_func_type, const void *, const void *) \
    F(void *, wasmtime_func_call, void *, const void *, const void *, size_t, void *, size_t, \
        void **) \
    F(bool, wasmtime_trap_code, const void *, uint8_t *)

#endif
