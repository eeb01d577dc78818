#pragma once

/// A file of the gateway's page. Its bytes live as long as the process.
struct bored_page_part {
    /// As the page asks for it; empty for the page itself.
    const char *name;
    const char *content_type;
    const unsigned char *bytes;
    unsigned long byte_count;
};

/// How many files there are.
extern unsigned long bored_page_part_count(void);

/// One of them, by its number.
extern struct bored_page_part bored_page_part(unsigned long index);
