#ifndef HOLDFAST_VERSION_TEXT_H
#define HOLDFAST_VERSION_TEXT_H

/// Returns lines with the commit of this build and the versions of its C libraries. Not thread-safe.
const char *_Nonnull holdfast_version_text(void);

#endif
