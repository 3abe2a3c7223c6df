#ifndef HOLDFAST_COMMIT_H
#define HOLDFAST_COMMIT_H

/// Commit of this build, or "unknown". Only CVersion may use it, so that a new commit recompiles no Swift module.
extern const char holdfast_commit_text[];

#endif
