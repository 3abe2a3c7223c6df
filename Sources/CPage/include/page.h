#ifndef HOLDFAST_PAGE_H
#define HOLDFAST_PAGE_H

#include <stddef.h>

/// A file of the browser page. Its bytes are part of the program.
typedef struct {
    /// Name in the folder `files`.
    const char *_Nonnull name;
    const unsigned char *_Nonnull bytes;
    size_t count;
} holdfast_page_file;

/// The file at `position`, counted from 0; NULL after the last one.
const holdfast_page_file *_Nullable holdfast_page_file_at(size_t position);

#endif
