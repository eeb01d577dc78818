#include "CEdit.h"

#include "../libraries.h"

#include <errno.h>
#include <histedit.h>
#include <langinfo.h>
#include <locale.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <wchar.h>

struct bored_editor {
    EditLine *editor;
    HistoryW *history;
    // Descriptor that delivers signals, one signal number per byte. Other bytes are ignored.
    int signals;
    int outcome;
    // Maximum characters per line. Any excess is dropped.
    int capacity;
    wchar_t *prompt;
    // Input that has been read but not yet consumed.
    char bytes[256];
    ssize_t first;
    ssize_t end;
    EditLine *(*init)(const char *, FILE *, FILE *, FILE *);
    void (*finish)(EditLine *);
    int (*set)(EditLine *, int, ...);
    int (*source)(EditLine *, const char *);
    void (*resize)(EditLine *);
    const wchar_t *(*gets)(EditLine *, int *);
    int (*getc)(EditLine *, wchar_t *);
    int (*insert)(EditLine *, const wchar_t *);
    const LineInfoW *(*line)(EditLine *);
    HistoryW *(*history_init)(void);
    void (*history_finish)(HistoryW *);
    int (*history_do)(HistoryW *, HistEventW *, int, ...);
};

static void *bored_editor_library(void) { return OPEN_LIBRARY("libedit.so.2"); }

// Returns the editor that a libedit callback belongs to.
static bored_editor *bored_editor_of(EditLine *line) {
    // Looked up on every call, because a static in a header would exist once per translation unit.
    __auto_type get = FUNCTION(bored_editor_library(), el_wget);
    void *data = NULL;
    if (get) get(line, EL_CLIENTDATA, &data);
    return (bored_editor *)data;
}

// MARK: input

static void bored_editor_take_signal(bored_editor *e) {
    unsigned char number = 0;
    if (read(e->signals, &number, 1) != 1) return;
    if (number == SIGINT) e->outcome = bored_line_interrupted;
    if (number == SIGTERM || number == SIGHUP) e->outcome = bored_line_terminated;
    if (number == SIGWINCH) e->resize(e->editor);
    if (number == SIGCONT) {
        // The shell had the terminal while this process was stopped, so restore libedit's modes.
        e->set(e->editor, EL_PREP_TERM, 0);
        e->set(e->editor, EL_PREP_TERM, 1);
        fputs("\033[?2004h", stdout);
        e->set(e->editor, EL_REFRESH);
    }
}

// Returns the next input byte, or -1 at end of input or when a signal ends the line.
static int bored_editor_byte(bored_editor *e) {
    while (e->first == e->end) {
        struct pollfd wanted[2] = {{STDIN_FILENO, POLLIN, 0}, {e->signals, POLLIN, 0}};
        if (poll(wanted, 2, -1) < 0 && errno != EINTR) return -1;
        if (wanted[1].revents) bored_editor_take_signal(e);
        if (e->outcome != bored_line_whole) return -1;
        if (!wanted[0].revents) continue;
        ssize_t count = read(STDIN_FILENO, e->bytes, sizeof e->bytes);
        if (count < 0 && (errno == EINTR || errno == EAGAIN)) continue;
        if (count <= 0) {
            e->outcome = bored_line_end;
            return -1;
        }
        e->first = 0;
        e->end = count;
    }
    return (unsigned char)e->bytes[e->first++];
}

// libedit's EL_GETCFN callback: reads the next character. Invalid UTF-8 becomes U+FFFD.
static int bored_editor_read(EditLine *line, wchar_t *character) {
    bored_editor *e = bored_editor_of(line);
    mbstate_t state = {0};
    int is_first = 1;
    while (e) {
        int byte = bored_editor_byte(e);
        if (byte < 0) {
            // A newline ends the line, leaves any history search, and moves the cursor below the
            // text.
            *character = L'\n';
            return 1;
        }
        char next = (char)byte;
        size_t length = mbrtowc(character, &next, 1, &state);
        if (length == (size_t)-2) {
            is_first = 0;
            continue;
        }
        if (length == (size_t)-1) {
            *character = 0xFFFD;
            // Push the byte back, because it may start the next character.
            if (!is_first) e->first--;
        }
        return 1;
    }
    return 0;
}

// MARK: key bindings

static unsigned char bored_editor_add_line(EditLine *line, int key) {
    (void)key;
    bored_editor *e = bored_editor_of(line);
    return e && e->insert(line, L"\n") == 0 ? CC_REFRESH : CC_ERROR;
}

// Handles bracketed paste: inserts everything between `ESC [200~` and `ESC [201~` as text,
// including newlines.
static unsigned char bored_editor_paste(EditLine *line, int key) {
    (void)key;
    bored_editor *e = bored_editor_of(line);
    if (!e) return CC_ERROR;
    static const wchar_t mark[] = L"\033[201~";
    const int mark_length = 6;
    const LineInfoW *info = e->line(line);
    ssize_t room = e->capacity - (info->lastchar - info->buffer) + mark_length;
    wchar_t *text = room > mark_length ? malloc(((size_t)room + 1) * sizeof *text) : NULL;
    if (!text) return CC_ERROR;
    ssize_t count = 0;
    int matched = 0;
    wchar_t before = 0;
    while (matched < mark_length && e->outcome == bored_line_whole) {
        wchar_t next = 0;
        if (e->getc(line, &next) != 1) break;
        matched = next == mark[matched] ? matched + 1 : next == mark[0];
        wchar_t last = before;
        before = next;
        // Normalize CR, LF and CRLF to LF.
        if (next == L'\n' && last == L'\r') continue;
        if (next == L'\r') next = L'\n';
        int is_text = next >= 32 ? next != 127 : next == L'\n' || next == L'\t' || next == mark[0];
        if (is_text && count < room) text[count++] = next;
    }
    if (matched == mark_length && count >= mark_length && text[count - mark_length] == mark[0]) {
        count -= mark_length;
    }
    ssize_t kept = 0;
    for (ssize_t i = 0; i < count; i++) {
        if (text[i] != mark[0]) text[kept++] = text[i];
    }
    text[kept] = 0;
    if (kept > 0) e->insert(line, text);
    free(text);
    return CC_REFRESH;
}

static wchar_t *bored_editor_prompt(EditLine *line) {
    static wchar_t none[] = L"";
    bored_editor *e = bored_editor_of(line);
    return e && e->prompt ? e->prompt : none;
}

// MARK: loading libedit

static int bored_editor_load(bored_editor *e) {
    void *library = bored_editor_library();
    return library
        && FIND(e->init, library, el_init)
        && FIND(e->finish, library, el_end)
        && FIND(e->set, library, el_wset)
        && FIND(e->source, library, el_source)
        && FIND(e->resize, library, el_resize)
        && FIND(e->gets, library, el_wgets)
        && FIND(e->getc, library, el_wgetc)
        && FIND(e->insert, library, el_winsertstr)
        && FIND(e->line, library, el_wline)
        && FIND(e->history_init, library, history_winit)
        && FIND(e->history_finish, library, history_wend)
        && FIND(e->history_do, library, history_w);
}

void bored_editor_close(bored_editor *e) {
    if (e->editor) e->finish(e->editor);
    if (e->history) e->history_finish(e->history);
    free(e);
}

// libedit gets the encoding and character widths from the locale.
static int bored_editor_select_utf8(void) {
    const char *names[] = {"C.UTF-8", "", "en_US.UTF-8", NULL};
    for (const char **name = names; *name; name++)
        if (setlocale(LC_CTYPE, *name) && strcmp(nl_langinfo(CODESET), "UTF-8") == 0) return 1;
    return 0;
}

bored_editor *bored_editor_open(int signals, int capacity, int history_count) {
    bored_editor *e = calloc(1, sizeof *e);
    if (!e) return NULL;
    if (!bored_editor_select_utf8() || !bored_editor_load(e)) {
        free(e);
        return NULL;
    }
    e->signals = signals;
    e->capacity = capacity;
    e->editor = e->init("bored", stdin, stdout, stderr);
    e->history = e->history_init();
    if (!e->editor || !e->history) {
        bored_editor_close(e);
        return NULL;
    }
    HistEventW event;
    e->history_do(e->history, &event, H_SETSIZE, history_count);
    e->history_do(e->history, &event, H_SETUNIQUE, 1);
    e->set(e->editor, EL_CLIENTDATA, e);
    e->set(e->editor, EL_GETCFN, bored_editor_read);
    e->set(e->editor, EL_PROMPT, bored_editor_prompt);
    e->set(e->editor, EL_HIST, e->history_do, e->history);
    e->set(e->editor, EL_EDITOR, L"emacs");
    // Load the user's key bindings from .editrc.
    e->source(e->editor, NULL);
    e->set(e->editor, EL_ADDFN, L"bored-paste", L"takes pasted text", bored_editor_paste);
    e->set(e->editor, EL_ADDFN, L"bored-line", L"begins another line", bored_editor_add_line);
    e->set(e->editor, EL_BIND, L"\\e[200~", L"bored-paste", NULL);
    e->set(e->editor, EL_BIND, L"\\e\\r", L"bored-line", NULL);
    e->set(e->editor, EL_BIND, L"\\e\\n", L"bored-line", NULL);
    // Disable CR/LF translation, so that a pasted CRLF counts as one newline.
    e->set(e->editor, EL_SETTY, L"-d", L"-icrnl", L"-inlcr", NULL);
    // Between lines, disable echo so that type-ahead is held for the next line.
    e->set(e->editor, EL_SETTY, L"-x", L"-echo", L"-icrnl", NULL);
    return e;
}

const wchar_t *bored_editor_line(bored_editor *e, wchar_t *prompt, int *count, int *outcome) {
    e->prompt = prompt;
    e->outcome = bored_line_whole;
    *count = 0;
    // Enter raw mode before showing the prompt, because the user may start typing immediately.
    e->set(e->editor, EL_PREP_TERM, 1);
    // Enable bracketed paste, so that pasted text can be told from typed text.
    fputs("\033[?2004h", stdout);
    const wchar_t *text = e->gets(e->editor, count);
    fputs("\033[?2004l", stdout);
    fflush(stdout);
    if (!text && e->outcome == bored_line_whole) e->outcome = bored_line_end;
    *outcome = e->outcome;
    return text;
}

void bored_editor_remember(bored_editor *e, const wchar_t *line) {
    HistEventW event;
    e->history_do(e->history, &event, H_ENTER, line);
}
