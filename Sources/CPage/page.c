#include "page.h"

// #embed is from C23. Clang offers it in every version of the language.
#pragma clang diagnostic ignored "-Wc23-extensions"

static const unsigned char index_html[] = {
#embed "files/index.html"
};
static const unsigned char openapi_json[] = {
#embed "files/openapi.json"
};

#define FILE_OF(name, bytes) {name, bytes, sizeof bytes}

static const holdfast_page_file files[] = {
    FILE_OF("index.html", index_html),
    FILE_OF("openapi.json", openapi_json),
};

const holdfast_page_file *holdfast_page_file_at(size_t position) {
    return position < sizeof files / sizeof files[0] ? &files[position] : NULL;
}
