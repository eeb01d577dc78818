// Terminal line editing with libedit: key bindings, history and wide characters.
//
// The library is loaded on first use (libraries.h).
#ifndef BORED_CEDIT_H
#define BORED_CEDIT_H

#include <stddef.h>

// The outcome of reading a line.
enum {
    bored_line_whole = 0,
    // Ctrl-D on an empty line, or the terminal was closed.
    bored_line_end = 1,
    // SIGINT. The typed text is discarded.
    bored_line_interrupted = 2,
    // SIGTERM or SIGHUP.
    bored_line_terminated = 3,
};

typedef struct bored_editor bored_editor;

// Opens an editor on stdin and stdout, or returns NULL if libedit or a UTF-8 locale is missing.
// Only one editor may be open at a time.
bored_editor *bored_editor_open(int signals, int capacity, int history_count);

// Reads a newline-terminated line, which may contain further newlines. The result is valid until
// the next call. `outcome` receives one of the `bored_line_` values.
const wchar_t *bored_editor_line(bored_editor *e, wchar_t *prompt, int *count, int *outcome);

// Adds a line to the history.
void bored_editor_remember(bored_editor *e, const wchar_t *line);

void bored_editor_close(bored_editor *e);

#endif
