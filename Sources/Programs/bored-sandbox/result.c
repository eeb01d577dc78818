// How the child process records a task's log and ending.
#include "sandbox.h"

#include <string.h>
#include <unistd.h>

task_state task;

void append_log(const void *bytes, size_t size) {
    shared_result *result = task.result;
    for (size_t index = size > log_size ? size - log_size : 0; index < size; index++)
        result->log[(result->logged_size + index) % log_size] = ((const uint8_t *)bytes)[index];
    result->logged_size += size;
}

void finish(uint32_t status) {
    if (status != 0) task.result->output_size = 0;
    task.result->status = status == 0 ? 0 : status | task.denied;
    task.result->is_finished = true;
    _exit(0);
}

void give_up(const char *reason) {
    task.denied = 0;
    task.result->logged_size = 0;
    append_log(reason, strlen(reason));
    finish(ending_gave_up);
}
