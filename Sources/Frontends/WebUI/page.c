#include "CPage.h"

#pragma clang diagnostic ignored "-Wc23-extensions"

#ifdef BORED_STATIC_LIBRARIES
// A release takes them from its sysroot.
#define MARKDOWN_IT <javascript/markdown-it/markdown-it.js>
#define HIGHLIGHT <javascript/highlight.js/highlight.min.js>
#define KATEX <javascript/katex/katex.js>
#else
// `make deps` creates the first file where the system has no version for browsers.
#if __has_embed("../../../.build/web/markdown-it.js")
#define MARKDOWN_IT "../../../.build/web/markdown-it.js"
#else
#define MARKDOWN_IT "/usr/share/javascript/markdown-it/markdown-it.js"
#endif
#define HIGHLIGHT "/usr/share/javascript/highlight.js/highlight.min.js"
#define KATEX "/usr/share/javascript/katex/katex.js"
#endif

#if !__has_embed(MARKDOWN_IT) || !__has_embed(HIGHLIGHT) || !__has_embed(KATEX)
#error "The web UI needs libjs-markdown-it, libjs-highlight.js and libjs-katex: make deps"
#endif

// With #embed, changing one of these files triggers a rebuild.
static const unsigned char page_html[] = {
#embed "page/page.html"
};
static const unsigned char page_css[] = {
#embed "page/page.css"
};
static const unsigned char page_js[] = {
#embed "page/page.js"
};
static const unsigned char action_js[] = {
#embed "page/action.js"
};
static const unsigned char answering_js[] = {
#embed "page/answering.js"
};
static const unsigned char chats_js[] = {
#embed "page/chats.js"
};
static const unsigned char circle_js[] = {
#embed "page/circle.js"
};
static const unsigned char composer_js[] = {
#embed "page/composer.js"
};
static const unsigned char computers_js[] = {
#embed "page/computers.js"
};
static const unsigned char conversation_js[] = {
#embed "page/conversation.js"
};
static const unsigned char documents_js[] = {
#embed "page/documents.js"
};
static const unsigned char earnings_js[] = {
#embed "page/earnings.js"
};
static const unsigned char files_js[] = {
#embed "page/files.js"
};
static const unsigned char gateway_js[] = {
#embed "page/gateway.js"
};
static const unsigned char images_js[] = {
#embed "page/images.js"
};
static const unsigned char invitation_js[] = {
#embed "page/invitation.js"
};
static const unsigned char jobs_js[] = {
#embed "page/jobs.js"
};
static const unsigned char joining_js[] = {
#embed "page/joining.js"
};
static const unsigned char log_js[] = {
#embed "page/log.js"
};
static const unsigned char map_js[] = {
#embed "page/map.js"
};
static const unsigned char markdown_js[] = {
#embed "page/markdown.js"
};
static const unsigned char memory_js[] = {
#embed "page/memory.js"
};
static const unsigned char mesh_js[] = {
#embed "page/mesh.js"
};
static const unsigned char models_js[] = {
#embed "page/models.js"
};
static const unsigned char nodes_js[] = {
#embed "page/nodes.js"
};
static const unsigned char originals_js[] = {
#embed "page/originals.js"
};
static const unsigned char owner_js[] = {
#embed "page/owner.js"
};
static const unsigned char pages_js[] = {
#embed "page/pages.js"
};
static const unsigned char phone_js[] = {
#embed "page/phone.js"
};
static const unsigned char remember_js[] = {
#embed "page/remember.js"
};
static const unsigned char search_js[] = {
#embed "page/search.js"
};
static const unsigned char store_js[] = {
#embed "page/store.js"
};
static const unsigned char transfer_js[] = {
#embed "page/transfer.js"
};
static const unsigned char markdown_it_js[] = {
#embed MARKDOWN_IT
};
_Static_assert(sizeof markdown_it_js >= 10000, "This markdown-it is not for browsers: make deps");
static const unsigned char highlight_js[] = {
#embed HIGHLIGHT
};
static const unsigned char katex_js[] = {
#embed KATEX
};

#define SCRIPT(name, bytes) {name, "text/javascript; charset=utf-8", bytes, sizeof bytes}

static const struct bored_page_part parts[] = {
    {"", "text/html; charset=utf-8", page_html, sizeof page_html},
    {"page.css", "text/css; charset=utf-8", page_css, sizeof page_css},
    SCRIPT("page.js", page_js),
    SCRIPT("action.js", action_js),
    SCRIPT("answering.js", answering_js),
    SCRIPT("chats.js", chats_js),
    SCRIPT("circle.js", circle_js),
    SCRIPT("composer.js", composer_js),
    SCRIPT("computers.js", computers_js),
    SCRIPT("conversation.js", conversation_js),
    SCRIPT("documents.js", documents_js),
    SCRIPT("earnings.js", earnings_js),
    SCRIPT("files.js", files_js),
    SCRIPT("gateway.js", gateway_js),
    SCRIPT("images.js", images_js),
    SCRIPT("invitation.js", invitation_js),
    SCRIPT("jobs.js", jobs_js),
    SCRIPT("joining.js", joining_js),
    SCRIPT("log.js", log_js),
    SCRIPT("map.js", map_js),
    SCRIPT("markdown.js", markdown_js),
    SCRIPT("memory.js", memory_js),
    SCRIPT("mesh.js", mesh_js),
    SCRIPT("models.js", models_js),
    SCRIPT("nodes.js", nodes_js),
    SCRIPT("originals.js", originals_js),
    SCRIPT("owner.js", owner_js),
    SCRIPT("pages.js", pages_js),
    SCRIPT("phone.js", phone_js),
    SCRIPT("remember.js", remember_js),
    SCRIPT("search.js", search_js),
    SCRIPT("store.js", store_js),
    SCRIPT("transfer.js", transfer_js),
    SCRIPT("markdown-it.js", markdown_it_js),
    SCRIPT("highlight.js", highlight_js),
    SCRIPT("katex.js", katex_js),
};

unsigned long bored_page_part_count(void) { return sizeof parts / sizeof *parts; }

struct bored_page_part bored_page_part(unsigned long index) { return parts[index]; }
