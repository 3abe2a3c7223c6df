#ifndef HOLDFAST_WEB_UI_H
#define HOLDFAST_WEB_UI_H

#include <stddef.h>

/// A file of the web UI. Its bytes are part of the program.
typedef struct {
    /// Name in the folder `files`.
    const char *_Nonnull name;
    const unsigned char *_Nonnull bytes;
    size_t count;
} holdfast_web_ui_file;

extern const holdfast_web_ui_file holdfast_web_ui_files[];
extern const size_t holdfast_web_ui_file_count;

#endif
