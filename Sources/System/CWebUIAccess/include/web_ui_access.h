#ifndef HOLDFAST_WEB_UI_ACCESS_H
#define HOLDFAST_WEB_UI_ACCESS_H

// Swift code reaches the web UI through this module. The package manager compiles a Swift module again when an object
// file of one of its direct dependencies changes. A changed web UI changes only the object file of WebUI.

#include "web_ui.h"

/// The file at `position`, counted from 0; NULL after the last one.
const holdfast_web_ui_file *_Nullable holdfast_web_ui_file_at(size_t position);

#endif
