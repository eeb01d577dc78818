// The clocks of wasm-2. A unit of fuel takes a nanosecond, and sleeping only moves them forward.
#include "descriptors.h"
#include "wasi.h"

#include <string.h>

enum { clock_real, clock_monotonic };
enum { event_clock, event_read, event_write };

// What the monotonic clock is behind real time. It starts at a second or more, as Go requires.
static const uint64_t boot_time = UINT64_C(946684799000000000);
// Keeps every clock below 2^63.
static const uint64_t sleep_maximum = UINT64_C(1) << 62;

static uint64_t slept;

uint64_t real_time(void) { return task.request.start_time + task.result->fuel + slept; }

static uint64_t read_clock(uint64_t clock) {
    return clock == clock_real ? real_time()
        : clock == clock_monotonic ? real_time() - boot_time : task.result->fuel;
}

static uint32_t clock_time_get(const uint64_t *a) {
    return a[0] < clock_count ? put64(a[2], read_clock(a[0])) : error_inval;
}

// WASI's `subscription`. `subject` is a clock or a descriptor.
typedef struct {
    uint64_t user_data;
    uint8_t kind, padding[7];
    uint32_t subject;
    uint64_t timeout, precision;
    uint16_t flags;
} subscription;

typedef struct {
    uint64_t user_data;
    uint16_t error;
    uint8_t kind, padding[5];
    uint64_t byte_count, flags;
} event;

// How long until a subscription is ready. Descriptors and errors are at once.
static uint64_t time_until(const subscription *wanted) {
    if (wanted->kind != event_clock || wanted->subject >= clock_count) return 0;
    uint64_t now = wanted->flags & 1 ? read_clock(wanted->subject) : 0;
    return wanted->timeout > now ? wanted->timeout - now : 0;
}

static event event_of(const subscription *wanted) {
    event result = {.user_data = wanted->user_data, .kind = wanted->kind};
    const descriptor *open = find_descriptor(wanted->subject);
    if (wanted->kind > event_write || (!wanted->kind && wanted->subject >= clock_count))
        result.error = error_inval;
    else if (wanted->kind != event_clock && !open) result.error = error_badf;
    else if (wanted->kind == event_read && open->position < open->target->size)
        result.byte_count = open->target->size - open->position;
    return result;
}

static uint32_t poll_oneoff(const uint64_t *a) {
    static subscription wanted[vector_count_maximum];
    if (a[2] == 0 || a[2] > vector_count_maximum) return error_inval;
    const uint8_t *source = guest(a[0], a[2] * sizeof *wanted);
    if (!source || !guest(a[1], a[2] * sizeof(event))) return error_fault;
    memcpy(wanted, source, a[2] * sizeof *wanted);
    uint64_t wait = UINT64_MAX;
    for (uint64_t index = 0; index < a[2]; index++)
        if (time_until(&wanted[index]) < wait) wait = time_until(&wanted[index]);
    uint32_t count = 0;
    for (uint64_t index = 0; index < a[2]; index++) {
        event ready = event_of(&wanted[index]);
        if (time_until(&wanted[index]) == wait)
            put(a[1] + sizeof ready * count++, &ready, sizeof ready);
    }
    slept = wait < sleep_maximum - slept ? slept + wait : sleep_maximum;
    return put32(a[3], count);
}

const wasi_function wasi_clocks[] = {
    {"clock_time_get", "iIi", clock_time_get},
    {"poll_oneoff", "iiii", poll_oneoff},
    {NULL, NULL, NULL},
};
