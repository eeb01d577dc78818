#pragma once

/// An embedded file of the web UI. Its bytes are valid for the life of the process.
struct bored_page_part {
    /// The name that the page requests it by. Empty for the page itself.
    const char *name;
    const char *content_type;
    const unsigned char *bytes;
    unsigned long byte_count;
};

/// Returns the number of embedded files.
extern unsigned long bored_page_part_count(void);

/// Returns the file at `index`.
extern struct bored_page_part bored_page_part(unsigned long index);
