// How the child process records a task's outputs and ending.
#include "filesystem.h"
#include "sandbox.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

task_state task;
const char out_of_memory[] = "the computer is out of memory";

// The guest's standard error.
static uint8_t *errors;
static size_t errors_size;
// Where the standard output ends in the output, once files follow it.
static size_t standard_output_end = SIZE_MAX;

void *reallocate(void *old, size_t size) {
    void *memory = realloc(old, size ?: 1);
    if (!memory) give_up(out_of_memory);
    return memory;
}

static void copy_to_output(const void *bytes, size_t size) {
    if (size) memcpy(task.result->output + task.result->output_size, bytes, size);
    task.result->output_size += size;
}

void append_output(const void *bytes, size_t size) {
    if (task.result->output_size + size > task.request.output_size) finish(ending_output_too_long);
    copy_to_output(bytes, size);
}

void append_error(const void *bytes, size_t size) {
    if (errors_size + size > error_output_size_maximum) finish(ending_error_output_too_long);
    // Pages cost nothing until they are written.
    if (!errors) errors = reallocate(NULL, error_output_size_maximum);
    memcpy(errors + errors_size, bytes, size);
    errors_size += size;
}

static void append_log(const void *bytes, size_t size) {
    if (size) memcpy(task.result->log + task.result->log_size, bytes, size);
    task.result->log_size += size;
}

static size_t smaller(size_t one, size_t other) { return one < other ? one : other; }

// Adds the files and the standard error to the output, and logs how it is divided.
static void pack_outputs(bool has_succeeded) {
    // The sizes of the standard output, of the files and of the whole standard error.
    uint32_t sizes[3] = {0, 0, (uint32_t)errors_size};
    if (has_succeeded) {
        standard_output_end = task.result->output_size;
        sizes[0] = (uint32_t)standard_output_end;
        export_files();
        sizes[1] = (uint32_t)task.result->output_size - sizes[0];
        size_t kept = smaller(errors_size, blob_size_maximum - task.result->output_size);
        copy_to_output(errors + errors_size - kept, kept);
    }
    append_log(sizes, sizeof sizes);
    for (const char *path; (path = take_missing_path());) append_log(path, strlen(path) + 1);
    append_log("", 1);
}

static _Noreturn void end_with(uint32_t status) {
    task.result->status = status;
    task.result->is_finished = true;
    _exit(0);
}

void finish(uint32_t status) {
    // A failed task's standard output is no part of its result, but may help its owner.
    task.result->output_size = smaller(task.result->output_size, standard_output_end);
    // No status tells of a denial that a program has ignored. See WebAssemblyLimits.strict.
    if (status == 0 && (task.denied & denied_memory) && task.request.memory_size % 65536 == 1)
        give_up("the program was denied memory");
    if (status == 0 && task.request.is_compilation) end_with(0);
    if (task.request.profile > 1) pack_outputs(status == 0);
    size_t kept = smaller(errors_size, log_size - task.result->log_size);
    if (status != 0 || task.request.profile == 1) append_log(errors + errors_size - kept, kept);
    end_with(status == 0 ? 0 : status | task.denied);
}

void give_up(const char *reason) {
    task.result->log_size = task.result->output_size = 0;
    append_log(reason, strlen(reason));
    end_with(ending_gave_up);
}
