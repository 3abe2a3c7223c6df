#include "commit.h"

// Package.swift defines the macro.
const char holdfast_commit_text[] = HOLDFAST_COMMIT;
