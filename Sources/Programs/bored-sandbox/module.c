// Reads and rewrites the sections of a WebAssembly module.
#include "sandbox.h"

#include <string.h>

enum { section_data = 11, section_data_count = 12, i32_const = 0x41, end_of_expression = 0x0B };
enum { segment_count_maximum = 64, merged_size_maximum = 128 << 20 };

size_t read_number(span bytes, size_t *at) {
    size_t number = 0;
    for (int shift = 0, more = 1; more && shift < 35 && *at < bytes.size; shift += 7) {
        number |= (size_t)(bytes.bytes[*at] & 0x7F) << shift;
        more = bytes.bytes[(*at)++] & 0x80;
    }
    return number;
}

// Like `find_section`, and sets `start` to the offset of the section's header.
static span locate_section(span module, uint8_t kind, size_t *start) {
    for (size_t at = 8; at < module.size;) {
        *start = at;
        bool is_wanted = module.bytes[at++] == kind;
        size_t size = read_number(module, &at);
        if (is_wanted && size <= module.size - at) return (span){module.bytes + at, size};
        at += size;
    }
    return (span){0};
}

span find_section(span module, uint8_t kind) { return locate_section(module, kind, &(size_t){0}); }

// Reads a data segment, unless it is passive or its address is no constant below 2 GiB.
static bool read_segment(span data, size_t *at, size_t *address, span *contents) {
    if (read_number(data, at) != 0 || data.bytes[(*at)++] != i32_const) return false;
    *address = read_number(data, at);
    bool is_negative = data.bytes[*at - 1] & 0x40;
    if (is_negative || data.bytes[(*at)++] != end_of_expression) return false;
    contents->size = read_number(data, at);
    contents->bytes = data.bytes + *at;
    *at += contents->size;
    return true;
}

// Writes a byte, and then a number in five bytes of LEB128.
static uint8_t *put_field(uint8_t *at, uint8_t first, size_t number) {
    *at++ = first;
    for (int shift = 0; shift < 35; shift += 7) {
        *at++ = (number >> shift & 0x7F) | (shift < 28) << 7;
    }
    return at;
}

span merge_data_segments(span module) {
    size_t kept = 0, first = 0, low = SIZE_MAX, high = 0, address;
    span data = locate_section(module, section_data, &kept), contents;
    // Only with a data count section can instructions refer to segments.
    if (read_number(data, &first) <= segment_count_maximum
        || find_section(module, section_data_count).size)
        return module;
    for (size_t at = first; at < data.size;) {
        if (!read_segment(data, &at, &address, &contents)) return module;
        if (address < low) low = address;
        if (address + contents.size > high) high = address + contents.size;
    }
    if (high - low > merged_size_maximum) return module;
    // Only custom sections follow the data, and they are left out.
    size_t section_size = 14 + high - low, size = kept + 6 + section_size;
    uint8_t *merged = memset(reallocate(NULL, size), 0, size);
    uint8_t *image = put_field(mempcpy(merged, module.bytes, kept), section_data, section_size);
    image = mempcpy(image, (uint8_t[]){1, 0}, 2);
    image = put_field(put_field(image, i32_const, low), end_of_expression, high - low);
    for (size_t at = first; at < data.size && read_segment(data, &at, &address, &contents);)
        memcpy(image + (address - low), contents.bytes, contents.size);
    return (span){merged, size};
}
