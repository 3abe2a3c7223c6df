#include "web_ui_access.h"

const holdfast_web_ui_file *holdfast_web_ui_file_at(size_t position) {
    return position < holdfast_web_ui_file_count ? &holdfast_web_ui_files[position] : NULL;
}
