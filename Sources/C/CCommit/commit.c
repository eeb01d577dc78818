#include "CCommit.h"

// Package.swift defines BORED_COMMIT from the variable that the Makefile exports.
const char *bored_commit(void) { return BORED_COMMIT; }
